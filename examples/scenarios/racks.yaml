# Two zones of three racks. A chain has three copies, so two share a zone, but isolate keeps them
# out of the same rack. One rack fails, and returns an hour later.
name: a rack is lost and comes back
duration: 6h
zones: [a, b]
nodes:
  - {count: 12, racks: [r1, r2, r3], capacity_bytes: 500GiB}
chains:
  - {count: 600, size: {fixed: 1GiB}, spec: {isolate: rack}}
events:
  - {at: 5m, name: rack lost, lose: {zone: a, rack: r2}}
  - {at: 1h5m, name: rack back, return: {zone: a, rack: r2}}
