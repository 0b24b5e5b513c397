import { appendFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { defineConfig, type Plugin } from "vite";
import { supportedBrowsers, target } from "./compat/browsers.ts";
import { catalogs } from "./locales/plugin.ts";

/** Writes a .gz copy of each script, stylesheet and catalog, so that the gateway need not compress them. */
const precompress: Plugin = {
  name: "precompress",
  writeBundle({ dir }, bundle) {
    for (const name of Object.keys(bundle).filter((name) => /\.(js|css|json)$/.test(name))) {
      writeFileSync(`${dir}/${name}.gz`, gzipSync(readFileSync(`${dir}/${name}`), { level: 9 }));
    }
  },
};

/** Adds the packages that only the workers use to the licenses, because Vite omits workers. */
const workerLicenses: Plugin = {
  name: "worker-licenses",
  writeBundle({ dir }) {
    for (const name of ["entities", "highlight.js", "marked-footnote", "parse5"]) {
      const root = `${import.meta.dirname}/node_modules/${name}`;
      const { version, license } = JSON.parse(readFileSync(`${root}/package.json`, "utf8"));
      const file = readdirSync(root).find((file) => /^license/i.test(file));
      const text = file ? readFileSync(`${root}/${file}`, "utf8") : "";
      appendFileSync(`${dir}/assets/licenses.txt`, `\n## ${name} - ${version} (${license})\n\n${text}`);
    }
  },
};

export default defineConfig({
  base: "./", // the relay may be served under a path prefix
  logLevel: "warn",
  plugins: [catalogs, supportedBrowsers, precompress, workerLicenses],
  build: {
    outDir: "../gateway/internal/webapp/dist/app",
    target,
    emptyOutDir: true,
    assetsInlineLimit: 0,
    // WebKit remembers a failed preload even across reloads (bug 270357), and Vite never retries a stylesheet.
    modulePreload: false,
    cssCodeSplit: false,
    chunkSizeWarningLimit: 1460, // about 455 KB gzipped, to which a test limits the first screen
    rolldownOptions: { checks: { moduleLevelDirective: false, pluginTimings: false } }, // "use client" is for servers
    license: { fileName: "assets/licenses.txt" },
  },
});
