# Runs the checks, and publishes a tag that passes them (docs/internals/releasing.md).
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The tests use Debian's packages, and make network namespaces. buildah's store in /tmp must not be an overlay.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
      volumes: [/tmp]
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests run earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - if: github.ref_type == 'tag'
        run: make check-tag TAG="$GITHUB_REF_NAME"
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

  publish:
    if: github.ref_type == 'tag'
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    env:
      REGISTRY_HOST: ${{ vars.REGISTRY_HOST }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make wheel
      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          : "${REGISTRY_HOST:?set this repository variable to the host of the container registry of GitHub}"
          helm registry login "$REGISTRY_HOST" --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
      # The checks ran the image on this base. As root, make installs what builds it; HOME has the login.
      - run: sudo --preserve-env=HOME make push BASE=debian REGISTRY="$REGISTRY_HOST/${GITHUB_REPOSITORY_OWNER,,}"
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" dist/*.whl --verify-tag --generate-notes

  manual:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make docs
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/docs/site
      - id: pages
        uses: actions/deploy-pages@v5
