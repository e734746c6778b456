# Alert rules for Prometheus. docs/reference/metrics.md explains the metrics.
#
# The rules about chains and nodes use what the leader knows, because the numbers of a node that is
# cut off are old. While no leader is scraped they use all nodes, and they drop the label instance,
# so that a change of leader neither ends an alert nor restarts its "for".
groups:
  - name: holdfast
    rules:
      # No node of a job can be scraped, or its targets are gone. A job counts if it had metrics in the
      # last day, or is named holdfast. The last line is for a Prometheus that knows no such job.
      - alert: HoldfastAllNodesDown
        expr: >-
          ((group by (job) (max_over_time(holdfast_leader[1d])) or group by (job) (up{job="holdfast"}))
            unless on (job) holdfast_leader)
          or on () absent(holdfast_leader)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No node of the cluster {{ or $labels.job "holdfast" }} answers Prometheus.
          description: No other alert can fire meanwhile. Start the nodes or, if "holdfast status" answers, check the targets.

      - alert: HoldfastNoLeader
        expr: sum by (job) (holdfast_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster {{ $labels.job }} has no leader.
          description: Copies stay where they are, but nothing can change. "holdfast status" says which nodes to start.

      # Every node counts here: the leader may be the one that is wrong, and it may change.
      - alert: HoldfastReplicasDiffer
        expr: max by (job) (holdfast_replicas_differing) > 0
        labels: {severity: critical}
        annotations:
          summary: The servers of the cluster {{ $labels.job }} have different states.
          description: Some of them give wrong answers. "holdfast status" names them and says what to do.

      - alert: HoldfastChainsUnavailable
        expr: >-
          max by (job, health) (holdfast_chains_by_health{health="unavailable"}
            and on (job, instance) (holdfast_leader == 1 or on (job) holdfast_leader)) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} chains have no live copy."
          description: Start the nodes that hold them. "holdfast chain list --health unavailable" lists them.

      - alert: HoldfastChainsWithoutOwner
        expr: >-
          max by (job) (holdfast_vacant_chains
            and on (job, instance) (holdfast_leader == 1 or on (job) holdfast_leader)) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} chains need an owner and have none."
          description: Their service does not run anywhere, or seals are missing. "holdfast chain show CHAIN" says why.

      # Only the leader has the metrics of the next four rules.
      - alert: HoldfastSealsMissing
        expr: max by (job) (holdfast_chains_waiting_for_seals) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} databases wait for seals, and have no primary."
          description: '"holdfast chain list --vacant" names the nodes. See "Missing seals" in docs/operate/runbooks.md.'

      - alert: HoldfastChainsWithoutWrites
        expr: max by (job) (holdfast_chains_without_writes) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} databases have a primary, but take no writes."
          description: '"holdfast status" says why. See "Lagging replicas" in docs/operate/runbooks.md.'

      - alert: HoldfastMemberLags
        expr: max by (job, node) (holdfast_member_lag_seconds) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A replica on {{ $labels.node }} lags by {{ $value | humanizeDuration }}.
          description: '"holdfast status" names the chain. See "Lagging replicas" in docs/operate/runbooks.md.'

      - alert: HoldfastMemberOut
        expr: max by (job, node) (holdfast_members_without_position > 0 or holdfast_members_disconnected > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Replicas on {{ $labels.node }} have lost their data, or do not follow their primary.
          description: '"holdfast status" names the chains. See "Lagging replicas" in docs/operate/runbooks.md.'

      - alert: HoldfastPoolChainsWithoutOwner
        expr: >-
          max by (job, pool) (holdfast_pool_vacant_chains
            and on (job, instance) (holdfast_leader == 1 or on (job) holdfast_leader)) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} chains of the pool {{ $labels.pool }} have no owner."
          description: Start workers. "holdfast status" says why the present ones do not take them.

      # The brake lasts only a minute, so a single scrape must be enough.
      - alert: HoldfastPoolBrake
        expr: max by (job, pool) (max_over_time(holdfast_pool_brake[5m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Many workers of the pool {{ $labels.pool }} have fallen silent at once.
          description: Find out why they are gone. "holdfast pool show {{ $labels.pool }}" lists those that are left.

      - alert: HoldfastChainsUnplaceable
        expr: >-
          max by (job, health) (holdfast_chains_by_health{health="unplaceable"}
            and on (job, instance) (holdfast_leader == 1 or on (job) holdfast_leader)) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chains lack copies that no node can take."
          description: Add nodes or space, or relax what the chains require. "holdfast chain explain CHAIN" says what is missing.

      - alert: HoldfastChainsUnder
        expr: >-
          max by (job, health) (holdfast_chains_by_health{health="under"}
            and on (job, instance) (holdfast_leader == 1 or on (job) holdfast_leader)) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chains have had too few copies for an hour."
          description: '"holdfast status" says what keeps the cluster from replacing them.'

      - alert: HoldfastChainsExposed
        expr: >-
          max by (job, domain) (holdfast_exposed_chains
            and on (job, instance) (holdfast_leader == 1 or on (job) holdfast_leader)) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chains would not survive the loss of a {{ $labels.domain }}."
          description: '"holdfast status" says why, and what would help. "holdfast chain list --risk exposed" lists them.'

      # After a zone or rack is added, many chains are crowded until their copies have moved.
      - alert: HoldfastChainsCrowded
        expr: >-
          max by (job, domain) (holdfast_crowded_chains
            and on (job, instance) (holdfast_leader == 1 or on (job) holdfast_leader)) > 0
        for: 6h
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} chains have too many copies in one {{ $labels.domain }}."
          description: '"holdfast status" says why, and what would help. "holdfast chain list --risk crowded" lists them.'

      - alert: HoldfastNodesDown
        expr: >-
          max by (job) (sum by (job, instance) (holdfast_nodes_by_state{state=~"dead|sick"})
            and on (job, instance) (holdfast_leader == 1 or on (job) holdfast_leader)) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes are dead or sick."
          description: '"holdfast status" says which, and why. Start them, or remove those that are lost: "holdfast node remove NODE".'

      # The condition failing is the cause of a state that HoldfastNodesDown covers.
      - alert: HoldfastNodeCondition
        expr: >-
          max by (job, node, kind) (holdfast_node_condition{kind!="failing"}
            and on (job, instance) (holdfast_leader == 1 or on (job) holdfast_leader)) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} has the condition {{ $labels.kind }}.
          description: '"holdfast node show {{ $labels.node }}" gives the cause.'

      # Every finding, except the kinds that have a rule of their own. The alert has the severity of the
      # finding. Some are known only to the node that they concern, so every node counts, unless it is cut
      # off from the leader.
      - alert: HoldfastFinding
        expr: >-
          max by (job, kind, severity) (holdfast_findings{severity!="notice",
              kind!~"no-leader|states-differ|chains-unavailable|chains-ownerless|seals-missing|no-writes|pool-vacant|pool-brake|chains-unplaceable|chains-under|chains-exposed|node-dead|node-sick|node-slow-disk|node-slow-link|quota-near"}
            unless on (job, instance) (holdfast_findings{kind="no-leader"} and on (job) holdfast_leader == 1)) > 0
        for: 15m
        annotations:
          summary: The cluster {{ $labels.job }} has had the finding {{ $labels.kind }} for 15 minutes.
          description: '"holdfast status" gives the cause, and says what to do.'

      - alert: HoldfastLeaderChanges
        expr: sum by (job) (increase(holdfast_elections_won_total[15m])) > 4
        labels: {severity: warning}
        annotations:
          summary: The leader changed more than four times in 15 minutes.
          description: A disk, the network or a processor is too slow. Compare holdfast_worst_write_seconds and holdfast_worst_lag_seconds of the voters.

      - alert: HoldfastDiskNearlyFull
        expr: holdfast_node_free_bytes < 2e9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left for content."
          description: Add space, or let the cluster move copies away with "holdfast node weight".

      - alert: HoldfastStateNearQuota
        expr: max by (job) (holdfast_state_bytes / (holdfast_state_quota_bytes > 0)) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The state of the cluster {{ $labels.job }} has {{ $value | humanizePercentage }} of its quota.
          description: At the quota, new chains are refused. See "State at its quota" in docs/operate/runbooks.md.

      - alert: HoldfastCertificateExpires
        expr: holdfast_tls_certificate_expires_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          description: Issue a new one with "holdfast tls renew". Nodes reload it by themselves.
      - alert: HoldfastIssuerExpires
        expr: holdfast_tls_issuer_expires_timestamp_seconds - time() < 60 * 86400
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.issuer }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          description: All certificates below it end with it. Renew an authority with "holdfast tls renew --authority".
