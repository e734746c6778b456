# Jobs that need processors or memory start on four old machines. Two larger ones are empty. The
# nodes of a kind have the same load capacity, whatever their disks.
name: processors and memory on unequal machines
nodes:
  - {name: old, count: 4, load_capacity: 32, resources: {cpu: 32, memory: 128GiB}}
  - {name: big, count: 2, load_capacity: 64, resources: {cpu: 64, memory: 256GiB}}
chains:
  - name: encoder
    count: 40
    desired: 1
    size: {fixed: 100MB}
    weight: {fixed: 2}
    spec: {uses: {cpu: 2, memory: 1GiB}}
    start: {group: old}
  - name: cache
    count: 48
    desired: 1
    size: {fixed: 100MB}
    weight: {fixed: 0.5}
    spec: {uses: {cpu: 0.5, memory: 8GiB}}
    start: {group: old}
