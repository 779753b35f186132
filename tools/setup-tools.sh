#!/usr/bin/env bash
# Installs the system packages that the lab uses, or names them when it may not. An argument asks for another set:
#   main, test            the lab's, and those of `make test` or of `make test-extended`
#   image, docs, bench    those of the make target with that name
#   nodes, kernels        those of `make test-nodes` and `make test-kernels`
#   base                  what makes a base image where no registry is reachable
#   venv                  Python's venv module alone
set -euo pipefail

keyring=/usr/share/keyrings/debian-archive-keyring.gpg
system_path=/usr/sbin:/usr/bin:/sbin:/bin

# command:package, or file:package
lab="ip:iproute2 nft:nftables nginx:nginx-light curl:curl openssl:openssl unshare:util-linux"
main="$lab ping:iputils-ping iptables-legacy:iptables modprobe:kmod"
case "${1:-}" in
main) wanted="$main" ;;
test) wanted="$main tcpdump:tcpdump kubectl:kubernetes-client serf:serf vtysh:frr bird:bird2 gobgpd:gobgpd"
  wanted="$wanted /usr/lib/nginx/modules/ngx_stream_module.so:libnginx-mod-stream buildah:buildah newuidmap:uidmap skopeo:skopeo keepalived:keepalived"
  wanted="$wanted chromium:chromium npm:npm promtool:prometheus jq:jq sysctl:procps wrk:wrk conntrack:conntrack" ;;
image) wanted="buildah:buildah newuidmap:uidmap"
  [ "$(uname -s)" = Linux ] || { echo "buildah needs Linux; build with Docker instead: see docs/reference/install.md#with-docker" >&2; exit 1; } ;;
nodes) wanted="containerd:containerd runc:runc /usr/lib/cni/bridge:containernetworking-plugins busybox:busybox-static"
  wanted="$wanted /usr/lib/python3/dist-packages/grpc:python3-grpcio" ;;
kernels) wanted="qemu-system-x86_64:qemu-system-x86 modprobe:kmod iptables-legacy:iptables ipset:ipset"
  wanted="$wanted $keyring:debian-archive-keyring" ;;
docs) wanted="npm:npm" ;;
bench) wanted="wrk:wrk conntrack:conntrack" ;;
venv) wanted="" ;;
base) wanted="mmdebstrap:mmdebstrap" ;;
*) wanted="$lab" ;;
esac

# Prints the missing pairs.
missing() {
  for pair in $wanted; do
    PATH="$PATH:/usr/sbin:/sbin" command -v "${pair%%:*}" >/dev/null || [ -e "${pair%%:*}" ] || echo "$pair"
  done
  # Ubuntu does not have Debian's keys by itself.
  [[ "$wanted" != mmdebstrap* || -e $keyring ]] || echo "$keyring:debian-archive-keyring"
  "${PYTHON:-python3}" -c 'import ensurepip, venv' 2>/dev/null || echo "${PYTHON:-python3}-with-venv:python3-venv"
}

missing_packages() {
  missing | sed 's/.*://' | xargs
}

# nginx, Prometheus and the routers are used as programs, never as services of this machine. A package starts and enables
# its services through four helpers, so dpkg gets a PATH with replacements for them. Unlike a policy-rc.d, they also
# prevent the enabling, and an interruption leaves nothing in force.
replace_service_helpers() {
  # /tmp and /run often forbid programs.
  helpers=$(mktemp -d /var/lib/vipring-setup.XXXXXX)
  trap 'rm -rf "$helpers"' EXIT
  echo '#!/bin/sh' | tee "$helpers/invoke-rc.d" >"$helpers/deb-systemd-invoke"
  # These two record a new service as disabled, so that later upgrades leave it off. They keep the state of any other.
  replace_argument deb-systemd-helper enable update-state
  replace_argument update-rc.d defaults defaults-disabled
  chmod +x "$helpers"/*
}

# replace_argument PROGRAM OLD NEW
replace_argument() {
  cat >"$helpers/$1" <<END
#!/bin/bash
for word; do shift; [ "\$word" != $2 ] || word=$3; set -- "\$@" "\$word"; done
PATH=$system_path exec $1 "\$@"
END
}

# Ubuntu's needrestart would restart running services after the installation.
install() {
  DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get install -y -qq --no-install-recommends \
    -o "DPkg::Path=$helpers:$system_path" "$@" >/dev/null 9<&-
}

packages=$(missing_packages)
[ -z "$packages" ] && exit 0

if ! command -v apt-get >/dev/null; then
  echo "missing: $(missing | sed 's/:.*//' | xargs); install them with your package manager (Debian's names: $packages)" >&2
  exit 1
fi
if [ "$(id -u)" -ne 0 ]; then
  echo "missing packages: $packages; this installs them, and starts no service: sudo bash tools/setup-tools.sh $*" >&2
  exit 1
fi

# Chromium needs a session bus. apt's first choice would bring systemd to a machine without it, and that enables its own units.
[[ $packages != *chromium* || -e /lib/systemd/systemd ]] || packages="dbus-x11 $packages"
echo "installing: $packages"
# apt refuses to run twice at a time, and make -j may start this script twice.
exec 9<"$0"
flock 9
replace_service_helpers
apt-get update -qq || true
# If this release lacks one of the names, the others are installed one by one.
install $packages || for package in $packages; do install "$package" || true; done
packages=$(missing_packages)
[ -z "$packages" ] && exit 0
echo "apt-get did not provide: $packages" >&2
exit 1
