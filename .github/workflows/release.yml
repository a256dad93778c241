# Publishes the output of 'make release' as a GitHub release when a tag such as v1.2.3 is pushed.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  stalls:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          check-latest: true
      - run: make sim STALLS=1 SIM=unsynced-leader

  publish:
    needs: [ci, stalls]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false # a release is compiled from source alone
      - run: make release VERSION="$GITHUB_REF_NAME"
      - name: Verify the checksums
        working-directory: dist
        run: sha256sum --check SHA256SUMS
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          flags=(--verify-tag --title "Flotilla $GITHUB_REF_NAME" --notes "CHANGELOG.md lists the changes.")
          if [[ $GITHUB_REF_NAME == *-* ]]; then
            flags+=(--prerelease)
          fi
          gh release create "$GITHUB_REF_NAME" "${flags[@]}" dist/flotilla_* dist/SHA256SUMS
