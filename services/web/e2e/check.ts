// Checks a screen with axe. By default, the screen's name selects one variant, so that a test does the
// same whatever ran before it. With SCREENSHOTS=dir, it is checked in all variants and saved as an image.
// In the pseudo-locale, the check looks for clipped controls instead.

import AxeBuilder from "@axe-core/playwright";
import { expect, type Page } from "@playwright/test";
import { expectUnclippedOnPhone, inPseudoLocale } from "./pseudoLocale";

const desktop = { width: 1360, height: 820 };
const narrow = { width: 390, height: 820 };
const variants = [
  { name: "light", colorScheme: "light", viewport: desktop },
  { name: "dark", colorScheme: "dark", viewport: desktop },
  { name: "phone", colorScheme: "light", viewport: narrow },
] as const;
const darkPhone = { name: "phone-dark", colorScheme: "dark", viewport: narrow } as const;

const directory = process.env.SCREENSHOTS;

/** Waits for readyText, and then checks the screen. */
export async function check(page: Page, screen: string, readyText: string) {
  if (inPseudoLocale()) {
    await expect(page.getByText(readyText).first()).toBeVisible();
    return expectUnclippedOnPhone(page, screen);
  }
  const original = page.viewportSize() ?? desktop;
  const selected = Buffer.from(screen).reduce((sum, byte) => sum + byte, 0) % variants.length;
  for (const { name, colorScheme, viewport } of directory
    ? [...variants, darkPhone]
    : variants.slice(selected, selected + 1)) {
    await page.setViewportSize(viewport);
    await page.emulateMedia({ colorScheme });
    await expect(page.locator("html")).toHaveAttribute("data-mantine-color-scheme", colorScheme);
    await expect(page.getByText(readyText).first()).toBeVisible();
    await page.evaluate(() =>
      Promise.allSettled(
        document
          .getAnimations()
          .filter((a) => a instanceof CSSTransition)
          .map((a) => a.finished),
      ),
    );
    const { violations } = await new AxeBuilder({ page })
      .setLegacyMode()
      .options({ resultTypes: ["violations"], preload: false })
      .analyze();
    const serious = violations
      .filter(({ impact }) => impact === "serious" || impact === "critical")
      .flatMap(({ nodes }) => nodes.map(({ html, failureSummary }) => `${html}: ${failureSummary}`));
    expect.soft(serious, `${screen} (${name})`).toEqual([]);
    expect.soft(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(viewport.width);
    if (directory) await page.screenshot({ path: `${directory}/${screen}-${name}.png` });
  }
  await page.setViewportSize(original);
}
