name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    container:
      # The tests unpack their servers from several Debian releases, which Ubuntu's apt does not know.
      image: node:26-bookworm
      # --init reaps the processes that tests kill. The last two options let a test mount a disk and fill it.
      options: --init --shm-size 2g --cap-add SYS_ADMIN --security-opt apparmor=unconfined
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades run the code of earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - name: Let git read a checkout that the runner's user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run --shard ${{ matrix.shard }}/4
