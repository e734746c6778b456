# Tests of the alert rules; "make alerts" runs them.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  # The leader n1 knows of unavailable chains. What the others say does not count.
  - interval: 1m
    input_series:
      - {series: 'holdfast_leader{job="h", instance="n1"}', values: 1x10}
      - {series: 'holdfast_leader{job="h", instance="n2"}', values: 0x10}
      - {series: 'holdfast_chains_by_health{job="h", instance="n1", health="unavailable"}', values: 0x4 3x6}
      - {series: 'holdfast_chains_by_health{job="h", instance="n2", health="unavailable"}', values: 9x10}
      - {series: 'holdfast_nodes_by_state{job="h", instance="n1", state="dead"}', values: 1x10}
      - {series: 'holdfast_nodes_by_state{job="h", instance="n1", state="sick"}', values: 1x10}
    alert_rule_test:
      - {alertname: HoldfastNoLeader, eval_time: 10m}
      - {alertname: HoldfastChainsUnavailable, eval_time: 4m}
      - alertname: HoldfastChainsUnavailable
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, health: unavailable}
            exp_annotations:
              summary: 3 chains have no live copy.
              description: Start the nodes that hold them. "holdfast chain list --health unavailable" lists them.
      - alertname: HoldfastNodesDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: h}
            exp_annotations:
              summary: 2 nodes are dead or sick.
              description: '"holdfast status" says which, and why. Start them, or remove those that are lost: "holdfast node remove NODE".'

  # The pool rooms loses most workers and stays short of them. In jobs, a chain is vacant for a moment.
  - interval: 1m
    input_series:
      - {series: 'holdfast_leader{job="h", instance="n1"}', values: 1x15}
      - {series: 'holdfast_leader{job="h", instance="n2"}', values: 0x15}
      - {series: 'holdfast_pool_vacant_chains{job="h", instance="n1", pool="rooms"}', values: 0x3 40x12}
      - {series: 'holdfast_pool_vacant_chains{job="h", instance="n1", pool="jobs"}', values: 0x6 1 0x8}
      - {series: 'holdfast_pool_vacant_chains{job="h", instance="n2", pool="jobs"}', values: 9x15}
      - {series: 'holdfast_pool_brake{job="h", instance="n1", pool="rooms"}', values: 0x3 1 0x11}
      - {series: 'holdfast_pool_brake{job="h", instance="n1", pool="jobs"}', values: 0x15}
    alert_rule_test:
      - {alertname: HoldfastPoolChainsWithoutOwner, eval_time: 5m}
      - alertname: HoldfastPoolChainsWithoutOwner
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, job: h, pool: rooms}
            exp_annotations:
              summary: 40 chains of the pool rooms have no owner.
              description: Start workers. "holdfast status" says why the present ones do not take them.
      - {alertname: HoldfastPoolBrake, eval_time: 3m}
      - alertname: HoldfastPoolBrake
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, pool: rooms}
            exp_annotations:
              summary: Many workers of the pool rooms have fallen silent at once.
              description: Find out why they are gone. "holdfast pool show rooms" lists those that are left.
      - {alertname: HoldfastPoolBrake, eval_time: 12m}

  # Chains stay in one zone, and are in one rack for ten minutes. Others stay crowded.
  - interval: 1m
    input_series:
      - {series: 'holdfast_leader{job="h", instance="n1"}', values: 1x370}
      - {series: 'holdfast_leader{job="h", instance="n2"}', values: 0x370}
      - {series: 'holdfast_exposed_chains{job="h", instance="n1", domain="zone"}', values: 8x40}
      - {series: 'holdfast_exposed_chains{job="h", instance="n1", domain="rack"}', values: 0x25 2x9 0x5}
      - {series: 'holdfast_exposed_chains{job="h", instance="n2", domain="zone"}', values: 9x40}
      - {series: 'holdfast_crowded_chains{job="h", instance="n1", domain="rack"}', values: 30x370}
    alert_rule_test:
      - {alertname: HoldfastChainsExposed, eval_time: 29m}
      - alertname: HoldfastChainsExposed
        eval_time: 31m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, domain: zone}
            exp_annotations:
              summary: 8 chains would not survive the loss of a zone.
              description: '"holdfast status" says why, and what would help. "holdfast chain list --risk exposed" lists them.'
      - {alertname: HoldfastChainsCrowded, eval_time: 5h}
      - alertname: HoldfastChainsCrowded
        eval_time: 6h1m
        exp_alerts:
          - exp_labels: {severity: info, job: h, domain: rack}
            exp_annotations:
              summary: 30 chains have too many copies in one rack.
              description: '"holdfast status" says why, and what would help. "holdfast chain list --risk crowded" lists them.'

  # The leader n1 dies in minute 3, nobody leads in minute 4, then n2 does. No alert starts again.
  - interval: 1m
    input_series:
      - {series: 'holdfast_leader{job="h", instance="n1"}', values: 1x2 stale}
      - {series: 'holdfast_leader{job="h", instance="n2"}', values: 0x4 1x12}
      - {series: 'holdfast_leader{job="h", instance="n3"}', values: 0x17}
      - {series: 'holdfast_nodes_by_state{job="h", instance="n1", state="sick"}', values: 1x2 stale}
      - {series: 'holdfast_nodes_by_state{job="h", instance="n2", state="sick"}', values: 1x17}
      - {series: 'holdfast_node_condition{job="h", instance="n1", node="n4", kind="slow-disk"}', values: 1x2 stale}
      - {series: 'holdfast_node_condition{job="h", instance="n2", node="n4", kind="slow-disk"}', values: 1x17}
      - {series: 'holdfast_node_condition{job="h", instance="n2", node="n5", kind="failing"}', values: 1x17}
      - {series: 'holdfast_node_condition{job="h", instance="n3", node="n6", kind="slow-link"}', values: 1x17}
      - {series: 'holdfast_findings{job="h", instance="n1", kind="service-down", severity="warning"}', values: 1x2 stale}
      - {series: 'holdfast_findings{job="h", instance="n2", kind="service-down", severity="warning"}', values: 1x17}
      - {series: 'holdfast_findings{job="h", instance="n2", kind="quorum-at-risk", severity="notice"}', values: 1x17}
    alert_rule_test:
      - {alertname: HoldfastAllNodesDown, eval_time: 5m}
      - alertname: HoldfastNodesDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: h}
            exp_annotations:
              summary: 1 nodes are dead or sick.
              description: '"holdfast status" says which, and why. Start them, or remove those that are lost: "holdfast node remove NODE".'
      - alertname: HoldfastNodeCondition
        eval_time: 5m
        exp_alerts: &slow
          - exp_labels: {severity: warning, job: h, node: n4, kind: slow-disk}
            exp_annotations:
              summary: Node n4 has the condition slow-disk.
              description: '"holdfast node show n4" gives the cause.'
      - {alertname: HoldfastNodeCondition, eval_time: 15m, exp_alerts: *slow}
      - alertname: HoldfastFinding
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, kind: service-down}
            exp_annotations:
              summary: The cluster h has had the finding service-down for 15 minutes.
              description: '"holdfast status" gives the cause, and says what to do.'

  # Every warning has an alert, also a kind that these rules do not know, and one that only a follower
  # has. n3 is cut off, so its state is old.
  - interval: 1m
    input_series:
      - {series: 'holdfast_leader{job="h", instance="n1"}', values: 1x16}
      - {series: 'holdfast_leader{job="h", instance="n2"}', values: 0x16}
      - {series: 'holdfast_leader{job="h", instance="n3"}', values: 0x16}
      - {series: 'holdfast_findings{job="h", instance="n1", kind="volume-full", severity="warning"}', values: 1x16}
      - {series: 'holdfast_findings{job="h", instance="n1", kind="new-kind", severity="critical"}', values: 1x16}
      - {series: 'holdfast_findings{job="h", instance="n1", kind="node-dead", severity="warning"}', values: 1x16}
      - {series: 'holdfast_findings{job="h", instance="n2", kind="state-stale", severity="warning"}', values: 1x16}
      - {series: 'holdfast_findings{job="h", instance="n3", kind="no-leader", severity="critical"}', values: 1x16}
      - {series: 'holdfast_findings{job="h", instance="n3", kind="node-silent", severity="warning"}', values: 1x16}
    alert_rule_test:
      - alertname: HoldfastFinding
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, kind: volume-full}
            exp_annotations:
              summary: The cluster h has had the finding volume-full for 15 minutes.
              description: &cause '"holdfast status" gives the cause, and says what to do.'
          - exp_labels: {severity: critical, job: h, kind: new-kind}
            exp_annotations:
              summary: The cluster h has had the finding new-kind for 15 minutes.
              description: *cause
          - exp_labels: {severity: warning, job: h, kind: state-stale}
            exp_annotations:
              summary: The cluster h has had the finding state-stale for 15 minutes.
              description: *cause

  # The targets of h are gone from minute 3 on, and another cluster runs.
  - interval: 1m
    input_series:
      - {series: 'holdfast_leader{job="h", instance="n1"}', values: 1x2 stale}
      - {series: 'holdfast_leader{job="other", instance="m1"}', values: 1x10}
    alert_rule_test:
      - {alertname: HoldfastAllNodesDown, eval_time: 3m}
      - alertname: HoldfastAllNodesDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: h}
            exp_annotations:
              summary: No node of the cluster h answers Prometheus.
              description: &down No other alert can fire meanwhile. Start the nodes or, if "holdfast status" answers, check the targets.

  # No node has ever answered; from minute 6 on there is not even a target.
  - interval: 1m
    input_series:
      - {series: 'up{job="holdfast", instance="n1"}', values: 0x5 stale}
    alert_rule_test:
      - alertname: HoldfastAllNodesDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: holdfast}
            exp_annotations: &never {summary: No node of the cluster holdfast answers Prometheus., description: *down}
      - alertname: HoldfastAllNodesDown
        eval_time: 9m
        exp_alerts:
          - {exp_labels: {severity: critical}, exp_annotations: *never}

  # No node leads.
  - interval: 1m
    input_series:
      - {series: 'holdfast_leader{job="h", instance="n1"}', values: 1x2 0x8}
      - {series: 'holdfast_leader{job="h", instance="n2"}', values: 0x10}
    alert_rule_test:
      - alertname: HoldfastNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: h}
            exp_annotations:
              summary: The cluster h has no leader.
              description: Copies stay where they are, but nothing can change. "holdfast status" says which nodes to start.

  # The state of n2 differs from minute 3 to 7. The alert lasts while n2 is stopped for its repair.
  - interval: 1m
    input_series:
      - {series: 'holdfast_replicas_differing{job="h", instance="n1"}', values: 0x2 1x4 0x3}
      - {series: 'holdfast_replicas_differing{job="h", instance="n2"}', values: 0x2 1x1 stale _ 0x4}
    alert_rule_test:
      - {alertname: HoldfastReplicasDiffer, eval_time: 2m}
      - alertname: HoldfastReplicasDiffer
        eval_time: 3m
        exp_alerts: &differ
          - exp_labels: {severity: critical, job: h}
            exp_annotations:
              summary: The servers of the cluster h have different states.
              description: Some of them give wrong answers. "holdfast status" names them and says what to do.
      - {alertname: HoldfastReplicasDiffer, eval_time: 6m, exp_alerts: *differ}
      - {alertname: HoldfastReplicasDiffer, eval_time: 8m}

  # The authority ends on day 60, long before the certificate of the node.
  - interval: 1m
    input_series:
      - {series: 'holdfast_tls_issuer_expires_timestamp_seconds{instance="n1", port="node", issuer="authority"}', values: 5184060x3}
    alert_rule_test:
      - {alertname: HoldfastIssuerExpires, eval_time: 0m}
      - alertname: HoldfastIssuerExpires
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, port: node, issuer: authority}
            exp_annotations:
              summary: The authority certificate of n1 expires in 59d 23h 59m 0s.
              description: All certificates below it end with it. Renew an authority with "holdfast tls renew --authority".

  # The state of h passes 80 % of its quota in minute 2. That of "off" has no quota.
  - interval: 1m
    input_series:
      - {series: 'holdfast_state_bytes{job="h", instance="n1"}', values: 70 70 90x8}
      - {series: 'holdfast_state_quota_bytes{job="h", instance="n1"}', values: 100x10}
      - {series: 'holdfast_state_bytes{job="off", instance="n2"}', values: 90x10}
      - {series: 'holdfast_state_quota_bytes{job="off", instance="n2"}', values: 0x10}
    alert_rule_test:
      - {alertname: HoldfastStateNearQuota, eval_time: 6m}
      - alertname: HoldfastStateNearQuota
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: warning, job: h}
            exp_annotations:
              summary: The state of the cluster h has 90% of its quota.
              description: At the quota, new chains are refused. See "State at its quota" in docs/operate/runbooks.md.

  # From minute 2, replicas are in trouble. The leader changes from n1 to n2 in minute 3. The lag on m1 is
  # small, and m4 is full again in minute 6.
  - interval: 1m
    input_series:
      - {series: 'holdfast_chains_waiting_for_seals{job="h", instance="n1"}', values: 0 0 2 stale}
      - {series: 'holdfast_chains_waiting_for_seals{job="h", instance="n2"}', values: _x3 2 0x20}
      - {series: 'holdfast_chains_without_writes{job="h", instance="n1"}', values: 0 0 1 stale}
      - {series: 'holdfast_chains_without_writes{job="h", instance="n2"}', values: _x3 1 0x20}
      - {series: 'holdfast_member_lag_seconds{job="h", instance="n1", node="m2"}', values: 0 0 30 stale}
      - {series: 'holdfast_member_lag_seconds{job="h", instance="n2", node="m2"}', values: _x3 30x20}
      - {series: 'holdfast_member_lag_seconds{job="h", instance="n2", node="m1"}', values: _x3 1x20}
      - {series: 'holdfast_members_without_position{job="h", instance="n2", node="m3"}', values: _x3 0x20}
      - {series: 'holdfast_members_disconnected{job="h", instance="n2", node="m3"}', values: _x3 1x20}
      - {series: 'holdfast_members_without_position{job="h", instance="n2", node="m4"}', values: _x3 1x2 0x17}
    alert_rule_test:
      - {alertname: HoldfastSealsMissing, eval_time: 2m}
      - alertname: HoldfastSealsMissing
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: h}
            exp_annotations:
              summary: 2 databases wait for seals, and have no primary.
              description: '"holdfast chain list --vacant" names the nodes. See "Missing seals" in docs/operate/runbooks.md.'
      - alertname: HoldfastChainsWithoutWrites
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: h}
            exp_annotations:
              summary: 1 databases have a primary, but take no writes.
              description: '"holdfast status" says why. See "Lagging replicas" in docs/operate/runbooks.md.'
      - {alertname: HoldfastChainsWithoutWrites, eval_time: 4m}
      - {alertname: HoldfastMemberLags, eval_time: 3m}
      - alertname: HoldfastMemberLags
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, node: m2}
            exp_annotations:
              summary: A replica on m2 lags by 30s.
              description: '"holdfast status" names the chain. See "Lagging replicas" in docs/operate/runbooks.md.'
      - {alertname: HoldfastMemberOut, eval_time: 17m}
      - alertname: HoldfastMemberOut
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning, job: h, node: m3}
            exp_annotations:
              summary: Replicas on m3 have lost their data, or do not follow their primary.
              description: '"holdfast status" names the chains. See "Lagging replicas" in docs/operate/runbooks.md.'
