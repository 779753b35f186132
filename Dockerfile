# The image of all processes. Entry point: vipring; the manifests pass "speaker …", "controller …" or "reporter …".
# Only the stage `build` runs programs, and those are the host's. So no platform needs emulation (docs/internals/releasing.md#the-build).
# The build refuses a libnftables that is newer than 1.1.1, because its sets crash the nft of kube-proxy.
# So read docs/internals/releasing.md#a-newer-base before you replace bookworm.
ARG BASE=python:3.15-slim-bookworm
ARG BUILD_BASE=python:3.15-slim-bookworm

FROM $BASE AS base

FROM --platform=$BUILDPLATFORM $BUILD_BASE AS build
ARG BUILDARCH
ARG TARGETARCH
WORKDIR /src
# pip is used from an environment that is not shipped, as the build's own tools are.
# For another platform it needs the name of every glibc that a wheel may ask for, up to bookworm's 2.36.
COPY requirements/image.txt requirements/build.txt ./requirements/
RUN case $TARGETARCH in amd64) machine=x86_64 ;; arm64) machine=aarch64 ;; *) echo "no image for $TARGETARCH: use amd64 or arm64"; exit 1 ;; esac \
 && python -m venv /build \
 && /build/bin/pip install --no-cache-dir --no-compile --require-hashes -r requirements/build.txt \
 && python -m venv --without-pip /venv \
 && /build/bin/pip install --no-cache-dir --no-compile --require-hashes -r requirements/image.txt \
      --target /venv/lib/python3.15/site-packages --only-binary :all: \
      --platform manylinux2014_$machine $(seq -f "--platform manylinux_2_%g_$machine" 36 -1 17) \
 && rm -r /venv/lib/python3.15/site-packages/bin
COPY . .
# The lab stays behind: no pod can run it.
RUN /build/bin/python -m hatchling build -t wheel \
 && /build/bin/pip --python /venv/bin/python install --no-cache-dir --no-compile --no-deps dist/*.whl \
 && rm -r /venv/lib/python3.15/site-packages/chaos
# The relay needs libnftables. Where the base lacks it, the missing packages are fetched.
RUN --mount=type=bind,from=base,target=/base \
    ls /base/usr/lib/*/libnftables.so.1 2>/dev/null || { mkdir -p /debs/partial \
 && target="-o APT::Architecture=$TARGETARCH -o APT::Architectures=$TARGETARCH -o Dir::State::status=/base/var/lib/dpkg/status" \
 && apt-get $target update -qq \
 && apt-get $target install -y -qq --no-install-recommends --download-only -o Debug::NoLocking=1 -o Dir::Cache::archives=/debs libnftables1; }
# The image gets only what runs (docs/internals/releasing.md#the-image). Bytecode without column tables takes less memory.
# The loop shows that the commands load from these files alone.
RUN --mount=type=bind,from=base,target=/base \
    PYTHONNODEBUGRANGES=1 python -m tools.image_root --base /base --debs /debs --venv /venv /image \
 && if [ $TARGETARCH = $BUILDARCH ]; then for command in speaker controller reporter migrate helm-hook; do \
      chroot /image /venv/bin/vipring $command --help >/dev/null || exit 1; done; fi

# buildah 1.28 would keep the previous stage's platform.
FROM --platform=$TARGETPLATFORM scratch
COPY --from=build /image /
ENV PATH=/venv/bin PYTHONDONTWRITEBYTECODE=1
ENTRYPOINT ["vipring"]
