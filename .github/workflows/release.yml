# Publishes the npm packages, the image and the Helm chart of a tag such as v1.2.3, once it
# has passed the tests.
#
# The repository needs:
#   variable IMAGE_REGISTRY    host and folder of the image, such as registry.example.com/cairn
#   secrets REGISTRY_USER and REGISTRY_PASSWORD
#   npm's trusted publishing for this workflow in both packages, so that no npm token is stored
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  # The package carries mmap-io for each of these, so that it needs no install script.
  addons:
    needs: test
    strategy:
      matrix:
        node: [20, 22, 24, 26]
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 10
    # An addon may not load with C libraries that are older than those of its build.
    container: node:${{ matrix.node }}-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: npm run build:mmap-io
      - name: Load it
        run: node -e 'require(process.argv[1])' ./dist/native/*.node
      - uses: actions/upload-artifact@v4
        with:
          name: addon-${{ matrix.node }}-${{ matrix.runner }}
          path: dist/native/*.node
          if-no-files-found: error

  package:
    needs: addons
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - name: Compare the tag with the package's version
        run: test "v$(node -p 'require("./package.json").version')" = "$GITHUB_REF_NAME"
      - uses: actions/download-artifact@v5
        with:
          pattern: addon-*
          path: dist/native
          merge-multiple: true
      - run: npm ci
      # npm refuses a package whose repository differs from the one in its provenance.
      - name: Name the repository
        run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      - run: npm publish --provenance --access public --tag ${{ contains(github.ref_name, '-') && 'next' || 'latest' }}
      - run: node scripts/client-package.mjs client-package
      - run: npm publish ./client-package --provenance --access public --tag ${{ contains(github.ref_name, '-') && 'next' || 'latest' }}

  image:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      REGISTRY: ${{ vars.IMAGE_REGISTRY }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - name: Log in
        env:
          USER: ${{ secrets.REGISTRY_USER }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: |
          docker login "${REGISTRY%%/*}" --username "$USER" --password-stdin <<<"$PASSWORD"
          helm registry login "${REGISTRY%%/*}" --username "$USER" --password-stdin <<<"$PASSWORD"
      - name: Build and push the image
        run: |
          docker buildx build . --file deploy/Dockerfile --platform linux/amd64,linux/arm64 \
            --tag "$REGISTRY/cairn:${GITHUB_REF_NAME#v}" --provenance=true --sbom=true --push
      - name: Package the chart
        run: |
          version=${GITHUB_REF_NAME#v}
          sed -i "s|^  repository: cairn$|  repository: $REGISTRY/cairn|" deploy/helm/values.yaml
          helm package deploy/helm --version "$version" --app-version "$version"
      - run: helm push "cairn-${GITHUB_REF_NAME#v}.tgz" "oci://$REGISTRY/charts"
