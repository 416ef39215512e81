# The programs in xtask/pins are left out: its README says how to change their versions.
version: 2
updates:
  - package-ecosystem: cargo
    directory: /
    schedule:
      interval: weekly
    # Each pull request runs all lanes of CI, so the small updates share one.
    groups:
      small-updates:
        update-types: [minor, patch]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
