locals {
  addresses = { for name, interface in aws_network_interface.node : name => interface.private_ip }
}

output "certificates" {
  description = "Creates the certificates and settings"
  value       = "cairn init ${join(" ", [for name, ip in local.addresses : "${name}=${ip}"])}"
}

output "peers" {
  description = "For /etc/cairn/cairn.yaml"
  value       = { for name, ip in local.addresses : name => "${ip}:8400" }
}
