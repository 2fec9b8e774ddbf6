# Three machines on AWS, each in a zone of its own, with an encrypted disk and an address that survive
# the machine. docs/operate/deploy.md has the steps before and after.

terraform {
  required_version = ">= 1.6"
  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = ">= 6.10"
    }
  }
}

provider "aws" {
  region = var.region
  default_tags { tags = { Project = var.name } }
}

locals {
  nodes = { for at, subnet in var.subnet_ids : "n${at + 1}" => subnet }
}

data "aws_subnet" "node" {
  for_each = local.nodes
  id       = each.value
}

data "aws_ami" "debian" {
  owners      = ["136693071363"]
  most_recent = true
  filter {
    name   = "name"
    values = ["debian-13-${var.architecture}-*"]
  }
}

resource "aws_security_group" "cairn" {
  name        = var.name
  description = "Members and clients of ${var.name}"
  vpc_id      = data.aws_subnet.node["n1"].vpc_id
}

resource "aws_vpc_security_group_ingress_rule" "members" {
  security_group_id            = aws_security_group.cairn.id
  referenced_security_group_id = aws_security_group.cairn.id
  description                  = "Members"
  ip_protocol                  = "tcp"
  from_port                    = 8400
  to_port                      = 8400
}

resource "aws_vpc_security_group_ingress_rule" "clients" {
  for_each          = toset(var.client_cidrs)
  security_group_id = aws_security_group.cairn.id
  description       = "Clients"
  cidr_ipv4         = each.value
  ip_protocol       = "tcp"
  from_port         = 8400
  to_port           = 8400
}

resource "aws_vpc_security_group_ingress_rule" "ssh" {
  for_each          = toset(var.ssh_cidrs)
  security_group_id = aws_security_group.cairn.id
  description       = "SSH"
  cidr_ipv4         = each.value
  ip_protocol       = "tcp"
  from_port         = 22
  to_port           = 22
}

resource "aws_vpc_security_group_egress_rule" "all" {
  security_group_id = aws_security_group.cairn.id
  cidr_ipv4         = "0.0.0.0/0"
  ip_protocol       = "-1"
}

resource "aws_network_interface" "node" {
  for_each        = local.nodes
  subnet_id       = each.value
  security_groups = [aws_security_group.cairn.id]
}

resource "aws_ebs_volume" "log" {
  for_each          = local.nodes
  availability_zone = data.aws_subnet.node[each.key].availability_zone
  type              = "gp3"
  size              = var.disk_gib
  encrypted         = true
  tags              = { Name = "${var.name}-${each.key}" }
  lifecycle { prevent_destroy = true }
}

resource "aws_instance" "node" {
  for_each      = local.nodes
  ami           = data.aws_ami.debian.id
  instance_type = var.instance_type
  key_name      = var.key_name
  user_data = templatefile("${path.module}/cloud-init.yaml", {
    name = each.key
    arch = var.architecture == "amd64" ? "x64" : "arm64"
    disk = "nvme-Amazon_Elastic_Block_Store_${replace(aws_ebs_volume.log[each.key].id, "-", "")}"
  })
  tags = { Name = "${var.name}-${each.key}" }

  iam_instance_profile = var.instance_profile

  primary_network_interface { network_interface_id = aws_network_interface.node[each.key].id }
  metadata_options { http_tokens = "required" }
  root_block_device { encrypted = true }
  # A new image must not replace all machines at once. To renew one: -replace='aws_instance.node["n1"]'
  lifecycle { ignore_changes = [ami, user_data] }
}

resource "aws_volume_attachment" "log" {
  for_each                       = local.nodes
  device_name                    = "/dev/sdf"
  instance_id                    = aws_instance.node[each.key].id
  volume_id                      = aws_ebs_volume.log[each.key].id
  stop_instance_before_detaching = true
}
