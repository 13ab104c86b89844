# usage: container.sh ROOT USER:GROUP FSGROUP [SOURCE TARGET]... -- [NAME=VALUE]... COMMAND...
# Runs a command in a read-only root with the given mounts. This machine's programs stand in for the image.
root=$1 user=$2 groups=$3
shift 3
mkdir -p "$root"
mount -t tmpfs -o mode=755 root "$root"
bind() {
  if [ -d "$1" ]; then mkdir -p "$root$2"; else install -D /dev/null "$root$2"; fi
  mount --bind "$1" "$root$2"
}
for path in /usr /bin /lib /lib64 /proc /dev/null /etc/hosts; do
  [ ! -e $path ] || bind $path $path
done
while [ "$1" != -- ]; do
  [ -e "$1" ] || mkdir "$1" # as the kubelet does for a missing subPath
  bind "$1" "$2"
  shift 2
done
shift
mount -o remount,ro,bind "$root"
exec chroot --userspec "$user" --groups "$groups" "$root" /usr/bin/env -i PATH=/image:/usr/bin:/bin "$@"
