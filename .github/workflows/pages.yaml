name: Publish the manual
# In the repository's settings, set the source of Pages to GitHub Actions first.
on:
  workflow_dispatch:
  release: {types: [published]}
permissions: {contents: read}
concurrency: pages

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions: {contents: read, pages: read}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-node@v5
        with: {node-version: 26}
      - uses: actions/configure-pages@v5
        id: pages
      - run: make site
        env:
          SITE_BASE: ${{ steps.pages.outputs.base_path }}/
      - uses: actions/upload-pages-artifact@v4
        with: {path: tools/dev/docs/.vitepress/dist}

  deploy:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions: {pages: write, id-token: write}
    environment: github-pages
    steps:
      - uses: actions/deploy-pages@v4
