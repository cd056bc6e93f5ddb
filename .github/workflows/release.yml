name: release
# Start this workflow by hand on main. Before you do, wait for the ci workflow to pass.
on:
  workflow_dispatch:
    inputs:
      version: { description: "such as v0.1.0", required: true }
permissions:
  contents: write
  actions: read
jobs:
  release:
    runs-on: ubuntu-24.04
    env:
      GH_TOKEN: ${{ github.token }}
      VERSION: ${{ inputs.version }}
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0 }
      - name: Check that ci has passed for this commit of main
        run: |
          [[ "$VERSION" =~ ^v[0-9]+\.[0-9]+\.[0-9]+$ ]] || { echo "the version must look like v0.1.0, not $VERSION"; exit 1; }
          [ "$GITHUB_REF" = refs/heads/main ] || { echo "run this workflow on main, not on $GITHUB_REF"; exit 1; }
          passed=$(gh run list --workflow ci.yml --commit "$GITHUB_SHA" --status success --json databaseId --jq length)
          [ "$passed" -gt 0 ] || { echo "ci has not passed $GITHUB_SHA"; exit 1; }
      # The version in go.mod would be reported for flaws that its later patches have fixed.
      - uses: actions/setup-go@v7
        with: { go-version: stable }
      - name: Check for known vulnerabilities
        run: make vulnerabilities
      - name: Create the release and its tag
        run: |
          time=$(TZ=UTC git log -1 --format=%cd --date=format-local:%Y%m%d%H%M%S)
          steps=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$VERSION/CHANGELOG.md
          gh release create "$VERSION" --target "$GITHUB_SHA" --title "$VERSION" --notes "This build's time is $time. Take the [upgrade steps]($steps) that are newer than your current build."
      # Only now can they require the tag. A nested module needs a tag of its own, with its directory.
      - name: Make the nested modules require this version, and tag them
        run: |
          git fetch --tags
          .ci/pin "$VERSION"
          git -c user.name="$GITHUB_ACTOR" -c user.email="$GITHUB_ACTOR@users.noreply.github.com" commit -am "modules: require $VERSION"
          git tag "worker/otelintentlog/$VERSION"
          git push --atomic origin HEAD:main "worker/otelintentlog/$VERSION"
