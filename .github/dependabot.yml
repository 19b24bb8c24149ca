version: 2
updates:
  - {package-ecosystem: cargo, directory: /, schedule: {interval: weekly}, groups: {all: {patterns: ["*"]}}}
  - {package-ecosystem: github-actions, directories: [/, "/.github/actions/*"], schedule: {interval: weekly}}
