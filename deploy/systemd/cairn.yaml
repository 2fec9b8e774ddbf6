# /etc/cairn/cairn.yaml, the same on all three machines: a node's name is the host name.
# `cairn agent --help-all` lists all settings.
peers:
  n1: 10.0.0.1:8400
  n2: 10.0.0.2:8400
  n3: 10.0.0.3:8400
certs-dir: /etc/cairn/certs
# Keeps a node from starting empty without its disk. Mount a new disk, then run `cairn prepare /var/lib/cairn`.
require-prepared: true
metrics-addr: 127.0.0.1:9464
