import { defineConfig } from "@playwright/test";
import chromiumSuite from "../../playwright.config";

export default defineConfig(chromiumSuite, {
  testDir: ".",
  testMatch: "walkthrough.ts",
  outputDir: "../../test-results",
  workers: 1,
});
