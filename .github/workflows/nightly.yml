# Runs each part of 'make nightly' as a job of its own. See docs/internals/testing.md.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly-${{ github.ref }}

jobs:
  part:
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    # Each part has a shorter limit on its step, so that the evidence of a hang is still uploaded.
    timeout-minutes: 270
    strategy:
      fail-fast: false
      matrix:
        include:
          - { part: flaky, minutes: 240 }
          - { part: checks, minutes: 45 }
          - { part: race, minutes: 180 }
          - { part: sim, minutes: 95 }
          - { part: scale, minutes: 90 }
          - { part: chaos, minutes: 120, packages: iproute2 strace, root: true }
          - { part: power, minutes: 45, packages: xfsprogs btrfs-progs, root: true }
          - { part: fuzz, minutes: 240 }
          - { part: conformance, minutes: 150, packages: kcat mosquitto-clients, clients: true }
          - { part: kafka, minutes: 75 }
          - { part: differential, minutes: 240, clients: true }
          - { part: examples, minutes: 45, packages: iproute2 kcat mosquitto-clients, clients: true }
          - { part: stores, minutes: 75, packages: kcat, clients: true }
          - { part: mirror, minutes: 60, packages: kcat, clients: true }
          - { part: tables, minutes: 180, clients: true }
          - { part: upgrade, minutes: 60 }
          - { part: packages, minutes: 60, root: true,
              packages: debootstrap debian-archive-keyring systemd-container iproute2 socat umoci jq kcat }
          - { part: kubernetes, minutes: 75, packages: containernetworking-plugins iproute2 iptables, root: true }
          - { part: stall, minutes: 120, root: true, cgroup: true }
          - { part: ordinary, minutes: 75, packages: iproute2 strace, clients: true, root: true }
          - { part: sweep, minutes: 180, packages: iproute2 strace, clients: true, root: true }
          - { part: memory, minutes: 45 }
          - { part: overload, minutes: 45, root: true, cgroup: true }
          - { part: noisy, minutes: 45, root: true, cgroup: true }
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # three parts build the last release from its commit
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true
          cache-dependency-path: "**/go.sum"
      # The image has a C compiler, Maven, Cargo, conda, the AWS CLI and containerd.
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/setup-node@v7
        if: matrix.clients
        with:
          node-version: "26"
      - uses: actions/setup-python@v7
        if: matrix.clients
        with:
          python-version-file: .python-version
      - name: Install packages
        if: matrix.packages
        run: |
          sudo apt-get update -q
          sudo apt-get install -q -y --no-install-recommends ${{ matrix.packages }}
      - name: Install grpcurl
        if: matrix.part == 'examples'
        run: go install github.com/fullstorydev/grpcurl/cmd/grpcurl@v1.9.3
      - name: Install PostgreSQL
        if: matrix.part == 'tables'
        run: scripts/verify/conda postgresql postgresql=15 >>"$GITHUB_PATH"
      - name: Allow the user namespaces in which the examples and the tests of full disks run
        if: matrix.clients
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - name: Create the cgroup under which the brokers get their memory limits
        if: matrix.cgroup
        run: |
          sudo mkdir /sys/fs/cgroup/flotilla
          echo +memory | sudo tee /sys/fs/cgroup/flotilla/cgroup.subtree_control
          echo CGROUP=/sys/fs/cgroup/flotilla >>"$GITHUB_ENV"
      - name: Run
        if: ${{ !matrix.root }}
        timeout-minutes: ${{ matrix.minutes }}
        run: make "nightly-$PART"
      - name: Run as root
        if: matrix.root
        timeout-minutes: ${{ matrix.minutes }}
        run: sudo env "PATH=$PATH" "CGROUP=${CGROUP:-}" make "nightly-$PART"
      - name: Make the evidence readable
        if: failure() && matrix.root
        run: sudo chown -R "$USER" bin/nightly
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: nightly-${{ matrix.part }}
          path: bin/nightly
          retention-days: 30

  # These parts use Debian's own packages, so they cannot run on the runner's system.
  debian:
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    container: golang:1.27-bookworm
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        include:
          - { part: debian, packages: $(cat scripts/conformance/debian/packages.txt) }
          - { part: console, packages: chromium }
          - { part: monitoring, packages: prometheus }
    env:
      PART: ${{ matrix.part }}
      GOFLAGS: -buildvcs=false # the checkout belongs to another user than the container's
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install packages
        run: |
          apt-get update -q
          apt-get install -q -y --no-install-recommends ${{ matrix.packages }}
      - name: Run
        run: make "nightly-$PART"
