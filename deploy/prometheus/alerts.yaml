# Alert rules for Prometheus. They use what the leader knows about chains and nodes, because
# the numbers of a node that is cut off are old. docs/METRICS.md explains the metrics.
groups:
  - name: holdfast
    rules:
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
        expr: holdfast_chains_by_health{health="unavailable"} * on (job, instance) group_left () holdfast_leader > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} chains have no live copy."
          description: Start the nodes that hold them. "holdfast chain list --health unavailable" lists them.

      - alert: HoldfastChainsWithoutOwner
        expr: holdfast_vacant_chains * on (job, instance) group_left () holdfast_leader > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} chains need an owner and have none."
          description: Their service does not run anywhere. "holdfast chain show CHAIN" says why.

      - alert: HoldfastChainsUnplaceable
        expr: holdfast_chains_by_health{health="unplaceable"} * on (job, instance) group_left () holdfast_leader > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chains lack copies that no node can take."
          description: Add nodes or space, or relax what the chains require. "holdfast chain explain CHAIN" says what is missing.

      - alert: HoldfastChainsUnder
        expr: holdfast_chains_by_health{health="under"} * on (job, instance) group_left () holdfast_leader > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chains have had too few copies for an hour."
          description: '"holdfast status" says what keeps the cluster from replacing them.'

      - alert: HoldfastChainsExposed
        expr: holdfast_exposed_chains * on (job, instance) group_left () holdfast_leader > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chains would not survive the loss of a {{ $labels.domain }}."
          description: '"holdfast status" says why, and what would help. "holdfast chain list --risk exposed" lists them.'

      # After a zone or rack is added, many chains are crowded until their copies have moved.
      - alert: HoldfastChainsCrowded
        expr: holdfast_crowded_chains * on (job, instance) group_left () holdfast_leader > 0
        for: 6h
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} chains have too many copies in one {{ $labels.domain }}."
          description: '"holdfast status" says why, and what would help. "holdfast chain list --risk crowded" lists them.'

      - alert: HoldfastNodesDown
        expr: sum by (job, instance) (holdfast_nodes_by_state{state=~"dead|sick"}) * on (job, instance) holdfast_leader > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes are dead or sick."
          description: '"holdfast nodes" lists them. Start them, or remove those that are lost: "holdfast node remove NODE".'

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
