#!/usr/bin/env bash
# usage: boot.sh STORY DEBIAN ENVOY PACKAGE [OLD_PACKAGE]
#
# Boots systemd from the folder DEBIAN, and runs a story of administrator.sh there. That machine has its own processes,
# devices and cgroup, no network but loopback, and writes only to memory.
set -euo pipefail
story=$1 debian=$2 envoy=$3 package=$4 old_package=${5:-}
repository=$(realpath "$(dirname "$0")/../../../..")

if (($$ != 1)); then
  FOLDER=$(mktemp --directory)
  cgroups=$(findmnt --types cgroup2 --first-only --noheadings --output TARGET)
  cgroup=$cgroups$(sed -n 's/^0:://p' /proc/self/cgroup)/latchkey-test-$$
  mkdir "$cgroup" "$FOLDER"/{memory,result}
  trap 'find "$cgroup" -type d -delete; rm -r "$FOLDER"' EXIT
  (
    echo $BASHPID >"$cgroup/cgroup.procs"
    export FOLDER
    exec timeout --foreground --signal KILL 30m unshare --mount --pid --net --uts --ipc --cgroup --fork --kill-child bash "$0" "$@"
  ) </dev/null || true
  cat "$FOLDER/result/output"
  test -e "$FOLDER/result/passed"
  exit
fi

umask 022
mount -t tmpfs none "$FOLDER/memory"
cd "$FOLDER/memory"
mkdir changes work root
mount -t overlay -o "lowerdir=$debian,upperdir=changes,workdir=work" none root
cd root

mount -t proc none proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro none sys
mount -t cgroup2 none sys/fs/cgroup
mount -t tmpfs -o mode=755 none dev
cp --archive /dev/{null,zero,full,random,urandom,tty} dev
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666 none dev/pts
ln -s pts/ptmx dev/ptmx

mkdir -p test/result home/you/clone/target/dist
mount --bind "$FOLDER/result" test/result
touch test/result/output
cp -r "$repository"/{docs,tests/pages,tests/tests/release/systemd/administrator.sh} test
chmod -R a+rX test
install "$envoy" usr/local/bin/envoy
cp "$package" home/you/clone/target/dist
[[ -z $old_package ]] || cp "$old_package" test/old.deb
echo shop >etc/hostname
printf '127.0.0.1 %s\n' localhost shop db.internal >etc/hosts
echo 'nameserver 127.0.0.1' >etc/resolv.conf
echo 'you ALL=(ALL) NOPASSWD: ALL' >etc/sudoers.d/you
chroot . useradd you
chroot . chown -R you: /home/you /test/result
ln -s /dev/null etc/systemd/system/timers.target
cat >etc/systemd/system/story.service <<END
[Unit]
Wants=dbus.service
SuccessAction=exit-force
FailureAction=exit-force
[Service]
User=you
WorkingDirectory=/home/you/clone
ExecStart=bash /test/administrator.sh $story
StandardOutput=append:/test/result/output
TimeoutStopSec=1
END

pivot_root . mnt
hash -r
umount --lazy /mnt
# systemd passes credentials to a service as a mount.
mount --make-rshared /
# Namespaces do not separate what these capabilities control.
exec env -i container=test setpriv --bounding-set -sys_module,-sys_time,-sys_rawio,-syslog,-audit_control,-audit_read,-bpf \
  /usr/lib/systemd/systemd --unit story.service
