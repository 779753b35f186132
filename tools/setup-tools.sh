#!/usr/bin/env bash
# Installs the system packages that the lab uses, or names them when it may not. An argument asks for another set:
#   main, test            the lab's, and those of `make test` or of `make test-extended`
#   image, docs, bench    those of the make target with that name
#   nodes, kernels        those of `make test-nodes` and `make test-kernels`
#   base                  what makes a base image where no registry is reachable
#   venv                  Python's venv module alone
set -euo pipefail

# command:package, or file:package
lab="ip:iproute2 nft:nftables nginx:nginx-light curl:curl openssl:openssl unshare:util-linux"
main="$lab ping:iputils-ping iptables-legacy:iptables"
case "${1:-}" in
main) wanted="$main" ;;
test) wanted="$main tcpdump:tcpdump kubectl:kubernetes-client serf:serf vtysh:frr bird:bird2 gobgpd:gobgpd"
  wanted="$wanted /usr/lib/nginx/modules/ngx_stream_module.so:libnginx-mod-stream buildah:buildah newuidmap:uidmap skopeo:skopeo keepalived:keepalived"
  wanted="$wanted chromium:chromium npm:npm promtool:prometheus jq:jq sysctl:procps wrk:wrk conntrack:conntrack" ;;
image) wanted="buildah:buildah newuidmap:uidmap" ;;
nodes) wanted="containerd:containerd runc:runc /usr/lib/cni/bridge:containernetworking-plugins busybox:busybox-static"
  wanted="$wanted /usr/lib/python3/dist-packages/grpc:python3-grpcio" ;;
kernels) wanted="qemu-system-x86_64:qemu-system-x86 modprobe:kmod iptables-legacy:iptables ipset:ipset"
  wanted="$wanted /usr/share/keyrings/debian-archive-keyring.gpg:debian-archive-keyring" ;;
docs) wanted="npm:npm" ;;
bench) wanted="wrk:wrk conntrack:conntrack" ;;
venv) wanted="" ;;
base) wanted="mmdebstrap:mmdebstrap" ;;
*) wanted="$lab" ;;
esac

missing() {
  for pair in $wanted; do
    PATH="$PATH:/usr/sbin:/sbin" command -v "${pair%%:*}" >/dev/null || [ -e "${pair%%:*}" ] || echo "${pair##*:}"
  done
  # Ubuntu does not have Debian's keys by itself.
  [[ "$wanted" != mmdebstrap* || -e /usr/share/keyrings/debian-archive-keyring.gpg ]] || echo debian-archive-keyring
  "${PYTHON:-python3}" -c 'import ensurepip, venv' 2>/dev/null || echo python3-venv
}

# nginx, Prometheus and the routers are used as programs, never as services of this machine.
install() {
  DEBIAN_FRONTEND=noninteractive RUNLEVEL=1 apt-get install -y -qq --no-install-recommends "$@" >/dev/null 9<&-
}

packages=$(missing | xargs)
[ -z "$packages" ] && exit 0

if [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null; then
  echo "installing: $packages"
  # apt refuses to run twice at a time, and make -j may start this script twice.
  exec 9<"$0"
  flock 9
  apt-get update -qq || true
  # If this release lacks one of the names, the others are installed one by one.
  install $packages || for package in $packages; do install "$package" || true; done
  packages=$(missing | xargs)
  [ -z "$packages" ] && exit 0
  echo "apt-get did not provide: $packages" >&2
  exit 1
fi
echo "missing programs; install them with: sudo apt-get install $packages" >&2
exit 1
