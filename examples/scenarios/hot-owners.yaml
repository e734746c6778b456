# One node owns all rooms at the start. Later five rooms get ten times the traffic, and their data
# grows in place for half an hour. Then a node fails.
name: owners, measured load and growth
duration: 6h
zones: [a, b, c]
nodes:
  - {count: 6, capacity_bytes: 100GiB}
chains:
  - name: room
    count: 120
    size: {fixed: 500MiB}
    load: {uniform: [50, 150]}
    spec: {owned: true}
    start: {owners: [n1]}
events:
  - {at: 30m, name: five rooms get busy, load: {group: room, count: 5, factor: 10}}
  - {at: 1h, name: they grow, grow: {group: room, count: 5, by: 1GiB, every: 5m, for: 30m}}
  - {at: 2h, name: n2 fails, lose: {nodes: [n2]}}
