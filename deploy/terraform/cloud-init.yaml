#cloud-config
hostname: ${name}
packages: [curl, g++, make, python3]
write_files:
  # The disk of the log is attached after the first start.
  - path: /usr/local/sbin/mount-log
    permissions: "0755"
    content: |
      #!/bin/sh -e
      disk=/dev/disk/by-id/${disk}
      until [ -e "$disk" ]; do sleep 1; done
      blkid "$disk" || mkfs.ext4 "$disk"
      mkdir -p /var/lib/cairn
      echo "$disk /var/lib/cairn ext4 defaults,nofail,x-systemd.device-timeout=0 0 2" >> /etc/fstab
      systemctl daemon-reload
      mount /var/lib/cairn
  # Debian's Node.js is past its end of life. Run this again to update.
  - path: /usr/local/sbin/install-node
    permissions: "0755"
    content: |
      #!/bin/sh -e
      from=https://nodejs.org/dist/latest-v26.x
      cd "$(mktemp -d)"
      curl -fsS --retry 5 "$from/SHASUMS256.txt" | grep 'linux-${arch}.tar.gz$' > sum
      read -r _ file < sum
      curl -fsS --retry 5 -O "$from/$file"
      sha256sum --check sum
      rm -rf /usr/local/lib/node_modules/npm
      tar -xzf "$file" -C /usr/local --strip-components=1 --no-same-owner
runcmd: [/usr/local/sbin/mount-log, /usr/local/sbin/install-node]
