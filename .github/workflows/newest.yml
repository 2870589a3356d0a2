name: Newest runtimes

on:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      # The tests unpack their servers from several Debian releases, which Ubuntu's apt does not know.
      image: node:26-bookworm
      # --init reaps the processes that tests kill.
      options: --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Let git read a checkout that the runner's user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: npm ci
      - run: npm run test:release -- --part newest
