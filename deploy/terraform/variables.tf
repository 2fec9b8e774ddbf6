variable "region" {
  type = string
}

variable "subnet_ids" {
  description = "Three subnets of one VPC, in different zones"
  type        = list(string)
  validation {
    condition     = length(distinct(var.subnet_ids)) == 3
    error_message = "Give three different subnets."
  }
}

variable "key_name" {
  description = "The EC2 key pair for SSH"
  type        = string
}

variable "ssh_cidrs" {
  description = "From where SSH is allowed"
  type        = list(string)
}

variable "client_cidrs" {
  description = "From where clients connect"
  type        = list(string)
  default     = []
}

variable "name" {
  type    = string
  default = "cairn"
}

variable "instance_type" {
  type    = string
  default = "m7g.large"
}

variable "architecture" {
  description = "That of the instance type"
  type        = string
  default     = "arm64"
  validation {
    condition     = contains(["arm64", "amd64"], var.architecture)
    error_message = "Expected arm64 or amd64."
  }
}

variable "disk_gib" {
  type    = number
  default = 100
}

variable "instance_profile" {
  description = "An IAM instance profile whose role may use the bucket for backups"
  type        = string
  default     = null
}
