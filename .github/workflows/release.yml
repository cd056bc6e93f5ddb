name: release
# Start this workflow by hand on main. Before you do, add the version's section to CHANGELOG.md,
# make worker/otelintentlog/go.mod require that version, and wait for the ci workflow to pass.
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
      - uses: actions/checkout@v4
      - name: Check that ci has passed for this commit of main
        run: |
          [[ "$VERSION" =~ ^v[0-9]+\.[0-9]+\.[0-9]+$ ]] || { echo "the version must look like v0.1.0, not $VERSION"; exit 1; }
          [ "$GITHUB_REF" = refs/heads/main ] || { echo "run this workflow on main, not on $GITHUB_REF"; exit 1; }
          passed=$(gh run list --workflow ci.yml --commit "$GITHUB_SHA" --status success --json databaseId --jq length)
          [ "$passed" -gt 0 ] || { echo "ci has not passed $GITHUB_SHA"; exit 1; }
      - name: Take the release notes from CHANGELOG.md
        run: |
          awk -v version="${VERSION#v}" '/^## / { here = $2 == version; next } here' CHANGELOG.md > notes.md
          grep -q '[^[:space:]]' notes.md || { echo "CHANGELOG.md has no section \"## ${VERSION#v}\""; exit 1; }
      # In this repository a go.work file hides the requirement, so no test notices a stale one.
      - name: Check that the nested module requires this version
        run: |
          file=worker/otelintentlog/go.mod
          required=$(awk '$1 == "github.com/intentlog/intentlog" { print $2 }' "$file")
          [ "$required" = "$VERSION" ] || { echo "$file requires intentlog '$required'; change that to $VERSION"; exit 1; }
      # The oldest supported Go would be reported for flaws that its later patches have fixed.
      - uses: actions/setup-go@v5
        with: { go-version: stable }
      - name: Check for known vulnerabilities
        run: make vulnerabilities
      - name: Create the release and its tags
        run: |
          gh release create "$VERSION" --target "$GITHUB_SHA" --title "$VERSION" --notes-file notes.md
          # A nested module needs its own tag, prefixed with its directory.
          git tag "worker/otelintentlog/$VERSION" "$GITHUB_SHA"
          git push origin "worker/otelintentlog/$VERSION"
