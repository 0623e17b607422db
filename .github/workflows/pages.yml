# The manual on GitHub Pages, with the course for browsers below lite/.
# It needs one setting of the repository: Settings, Pages, Source: GitHub Actions. Until then, a push skips it.
name: pages
on:
  push:
    branches: [main]
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: pages
jobs:
  build:
    if: github.event_name == 'workflow_dispatch' || github.event.repository.has_pages
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
      pages: read
    env:
      RUSTUP_TOOLCHAIN: 1.100.1
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: pages
        uses: actions/configure-pages@v6
      - run: rustup toolchain install 1.100.1 --profile minimal
      - run: make docs
      # The build puts Pyodide's version in the place of VERSION, and checks each file's hash.
      - run: make lite PYODIDE=https://cdn.jsdelivr.net/pyodide/vVERSION/full MANUAL="$BASE_URL"
        env:
          BASE_URL: ${{ steps.pages.outputs.base_url }}
      - run: cp -r build/lite/site build/site/lite
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/site
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.published.outputs.page_url }}
    steps:
      - id: published
        uses: actions/deploy-pages@v5
