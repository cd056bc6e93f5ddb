version: 2
updates:
  # The nested modules build against the root module, so all of them are updated together.
  - package-ecosystem: gomod
    directories: ["/", "/examples/*", "/worker/**/*", "/internal/test/**/*"]
    schedule:
      interval: monthly
    groups:
      go-modules:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
