# Runs the checks, and publishes a tag that passes them. Once a week, it runs the long tests instead (docs/internals/releasing.md).
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * 6"

permissions:
  contents: read

# A push must not wait for the weekly run.
concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  CI_LONG: ${{ github.event_name == 'schedule' && '1' || '' }}

defaults:
  run:
    shell: bash

jobs:
  # .ci/run defines the jobs and their stages.
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # A tag that cannot be published fails here, and not after all tests.
      - if: github.ref_type == 'tag'
        env:
          REGISTRY_HOST: ${{ vars.REGISTRY_HOST }}
        run: |
          make check-tag TAG="$GITHUB_REF_NAME"
          : "${REGISTRY_HOST:?set this repository variable to the host of the container registry of GitHub, and run the workflow again}"
      - id: list
        run: .ci/run --list | jq --raw-input --null-input --raw-output '"jobs=\([inputs])"' >> "$GITHUB_OUTPUT"

  check:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.list.outputs.jobs) }}
    runs-on: ubuntu-24.04
    # GitHub ends a job after six hours.
    timeout-minutes: ${{ github.event_name == 'schedule' && 350 || 75 }}
    # The tests use Debian's packages, and make network namespaces. buildah's store in /tmp must not be an overlay.
    # The labs load the host's modules, such as br_netfilter. Ubuntu compresses them with zstd, which Debian 12's modprobe reads.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
      volumes:
        - /tmp
        - /lib/modules:/lib/modules:ro
    env:
      # If the registry does not answer, the job fails. It must not go on with the fallback, which no release publishes.
      BASE: registry
    # Only the job images sets this. The others' empty values do not replace it.
    outputs:
      checksums: ${{ steps.tested.outputs.checksums }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The tests run earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      # Both belong to the runner's user. git and pip distrust such directories, and root cannot write there from a user namespace.
      - run: chown root:root "$GITHUB_WORKSPACE" "$HOME"
      # Traefik comes only from conda-forge. Kubernetes, Helm, cosign and syft then need no build either.
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3.2.1
        with:
          micromamba-version: 2.9.0-0
          init-shell: none
      # The builds of setup-python need a newer C library than this container has.
      - run: |
          micromamba create --yes --prefix /opt/python --override-channels -c conda-forge "python=$(cat .python-version)"
          ln -s /opt/python/bin/python3 "/usr/local/bin/python$(cat .python-version)"
      # The lab's programs, and pip's downloads. The base images stay out, so that each run has the current ones.
      # A release uses no cache, so that nothing from an earlier run can reach its image.
      # Neither does the weekly run, whose many jobs would displace the others' caches.
      - if: github.ref_type != 'tag' && github.event_name != 'schedule'
        uses: actions/cache@55cc8345863c7cc4c66a329aec7e433d2d1c52a9 # v6.1.0
        with:
          path: |
            ~/.cache/vipring/controlplane
            ~/.cache/vipring/routers-forky
            ~/.cache/vipring/nftables-*
            ~/.cache/pip
          key: ${{ matrix.job }}-${{ hashFiles('chaos/lab/kubernetes/programs.py', 'requirements/dev.txt') }}
      - run: .ci/run "$JOB"
        env:
          JOB: ${{ matrix.job }}
      - if: github.ref_type == 'tag' && matrix.job == 'images'
        id: tested
        run: printf 'checksums<<END\n%s\nEND\n' "$(cat tested.sha256)" >> "$GITHUB_OUTPUT"
      - if: github.ref_type == 'tag' && matrix.job == 'images'
        uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: images
          path: vipring-image*.tar
          if-no-files-found: error
          retention-days: 7

  # This job can sign as the workflow, so it builds nothing and installs no Python package.
  publish:
    if: github.ref_type == 'tag'
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
      id-token: write
    env:
      REGISTRY_HOST: ${{ vars.REGISTRY_HOST }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          name: images
      - uses: sigstore/cosign-installer@881c63bd87e38389154debd8331404ce7ca8a3ab # v4.1.4
        with:
          cosign-release: v3.0.4
      - uses: anchore/sbom-action/download-syft@dfcb83b97731532d72be422cbc51ee64adb6fd56 # v0.24.4
        with:
          syft-version: v1.44.0
      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: helm registry login "$REGISTRY_HOST" --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
      # As root, make installs buildah. HOME has the login, and cosign gets the workflow's identity by the other two variables.
      - name: Push and sign the tested images, and the charts
        env:
          CHECKSUMS: ${{ needs.check.outputs.checksums }}
        run: |
          echo "$CHECKSUMS" > tested.sha256
          sudo --preserve-env=HOME,ACTIONS_ID_TOKEN_REQUEST_URL,ACTIONS_ID_TOKEN_REQUEST_TOKEN env PATH="$PATH" \
            make push TESTED=tested.sha256 SIGN=keyless CHART_LAYOUT=nested REGISTRY="$REGISTRY_HOST/${GITHUB_REPOSITORY_OWNER,,}"

  release:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - run: make wheel
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" dist/*.whl --verify-tag --generate-notes

  # A repository without Pages releases without the site.
  manual:
    if: github.event.repository.has_pages
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
      - run: make docs
      - uses: actions/upload-pages-artifact@184611a949513b20f61dfa428290541c8711cfdf # v5.0.1
        with:
          path: build/docs/site

  # Apart from the manual's build, because a job with id-token can sign as the workflow.
  pages:
    needs: manual
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - id: pages
        uses: actions/deploy-pages@368f82528645a54fb793d4d04e342629a3f51346 # v5.0.1
