#!/bin/bash
# Builds a small Debian guest for guest.ts: Debian's kernel, systemd, Docker with Compose, the
# tools of ext4, XFS and btrfs, and the Node.js and npm that run here. It mounts no image.
#
#   bash build-guest.sh DIR [SUITE]      as root; SUITE is trixie by default
#
# Needs: apt-get update && apt-get install debootstrap debian-archive-keyring qemu-system-x86 qemu-utils
# Makes DIR/root.img, DIR/vmlinuz and DIR/initrd. DIR/tree is kept, so that a second run is short.
set -euo pipefail
mkdir -p "$1"; dir=$(realpath "$1"); suite=${2:-trixie}; tree=$dir/tree
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 'Identifier: Packages' | sed -n 1p)
[ -n "$mirror" ] || { echo "apt knows no Debian mirror: run apt-get update" >&2; exit 2; }

if [ ! -e "$dir/installed" ]; then
  unshare --mount debootstrap --variant=minbase "$suite" "$tree" "$mirror"
  printf '#!/bin/sh\nexit 101\n' > "$tree/usr/sbin/policy-rc.d"; chmod +x "$tree/usr/sbin/policy-rc.d"
  mkdir -p "$tree/etc/initramfs-tools/conf.d" "$tree/usr/share/initramfs-tools/modules.d"
  echo MODULES=list > "$tree/etc/initramfs-tools/conf.d/small"
  printf '%s\n' virtio_pci virtio_blk ext4 > "$tree/usr/share/initramfs-tools/modules.d/small"
  # This machine's apt downloads; the tree's apt only unpacks.
  packages=(linux-image-cloud-amd64 systemd-sysv udev dbus kmod iproute2 procps curl openssl libatomic1 zstd
    e2fsprogs xfsprogs btrfs-progs dmsetup kcat docker.io docker-cli docker-compose docker-buildx)
  apt=(apt-get -y -o "Dir::State=$tree/var/lib/apt" -o "Dir::State::status=$tree/var/lib/dpkg/status"
    -o "Dir::Cache=$tree/var/cache/apt" -o "Dir::Etc::SourceList=$tree/etc/apt/sources.list"
    -o Dir::Etc::SourceParts=- -o Acquire::GzipIndexes=false)
  "${apt[@]}" update
  "${apt[@]}" install --download-only --no-install-recommends "${packages[@]}"
  env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive unshare --mount --net --pid --fork --mount-proc="$tree/proc" \
    chroot "$tree" apt-get -y -o Dpkg::Options::=--force-unsafe-io install --no-install-recommends "${packages[@]}"
  rm -rf "$tree"/var/cache/apt/archives/*.deb "$tree"/var/lib/apt/lists/* "$tree/etc/apt/sources.list"
  touch "$dir/installed"
fi

install "$(realpath "$(command -v node)")" "$tree/usr/local/bin/node"
chroot "$tree" /usr/local/bin/node --version || { echo "this Node.js needs libraries that the guest lacks: use a build of nodejs.org" >&2; exit 2; }
mkdir -p "$tree/usr/local/lib/node_modules/npm"
cp -a "$(dirname "$(realpath "$(command -v npm)")")/../." "$tree/usr/local/lib/node_modules/npm"
rm -f "$tree/usr/local/lib/node_modules/npm/npmrc"
ln -sf ../lib/node_modules/npm/bin/npm-cli.js "$tree/usr/local/bin/npm"
echo n1 > "$tree/etc/hostname"
printf '127.0.0.1 localhost\n127.0.1.1 n1\n' > "$tree/etc/hosts"
: > "$tree/etc/resolv.conf"; : > "$tree/etc/fstab"
# A test starts Docker if it needs it. Timers and login prompts would only take time.
rm -f "$tree"/etc/systemd/system/*.wants/{docker.service,containerd.service,e2scrub_reap.service,*.timer}
for unit in getty.target serial-getty@.service ldconfig.service; do ln -sf /dev/null "$tree/etc/systemd/system/$unit"; done

# Each line on the second serial port is a script in base64. Its output and exit code go back there.
cat > "$tree/usr/local/sbin/run-job" <<'END'
#!/bin/bash
exec <>/dev/ttyS1 >&0 2>&1
stty raw -echo
until [ -e /dev/disk/by-id/virtio-job ]; do sleep 0.2; done
mkdir -p /job && mount -o ro /dev/disk/by-id/virtio-job /job && cd /root
echo "@@exit $?"
while read -r script; do
  HOME=/root bash -e -o pipefail -c "$(base64 -d <<< "$script")" < /dev/null 2>&1 | cat
  echo "@@exit ${PIPESTATUS[0]}"
done
END
chmod +x "$tree/usr/local/sbin/run-job"
printf '[Service]\nExecStart=/usr/local/sbin/run-job\nIgnoreSIGPIPE=false\n' > "$tree/etc/systemd/system/job.service"
ln -sf ../job.service "$tree/etc/systemd/system/multi-user.target.wants/job.service"

cp "$tree"/boot/vmlinuz-* "$dir/vmlinuz"; cp "$tree"/boot/initrd.img-* "$dir/initrd"
rm -f "$dir/root.img"; mke2fs -q -t ext4 -L root -E lazy_itable_init=0 -d "$tree" "$dir/root.img" 8G
echo "built $dir in $SECONDS s"
