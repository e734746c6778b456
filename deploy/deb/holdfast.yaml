# The settings of this node. The keys are the flags of "holdfast agent"; see: man holdfast-agent
#
# As it is, "systemctl enable --now holdfast" starts a cluster of one node, which only this machine
# can reach. For a cluster of several machines, change this file before the first start.
data-dir: /var/lib/holdfast
bootstrap-expect: 1

# A cluster of three: use these lines instead of "bootstrap-expect: 1" on each machine, with its own
# name, zone and address. "holdfast tls init" and "holdfast token new" create the files; the user
# holdfast must be able to read them. The cluster's name must be the one given to "tls init".
#cluster: prod
#node-id: n1
#zone: a
#listen: 10.0.0.1:7400
#http: 10.0.0.1:7401
#bootstrap-expect: 3
#join: [10.0.0.1:7400, 10.0.0.2:7400, 10.0.0.3:7400]
#tls-ca: /etc/holdfast/ca.pem
#tls-cert: /etc/holdfast/n1.pem
#tls-key: /etc/holdfast/n1-key.pem
#gossip-key-file: /etc/holdfast/gossip.keys
#auth-file: /etc/holdfast/tokens.yaml
