// What the tests of the console in a browser share.

import type { Browser, Page } from "playwright-core";
import { expect, onTestFinished } from "vitest";

export type PageOptions = Parameters<Browser["newPage"]>[0];

/** The cells and buttons that need a sideways scroll. */
export function findCutOff(page: Page): Promise<string[]> {
  return page.evaluate(`[...document.querySelectorAll(".figures td, button")]
    .filter((part) => part.getBoundingClientRect().right > part.closest(".table, section").getBoundingClientRect().right + 1)
    .map((part) => part.textContent)`);
}

/** A new user's page. It records the questions that it is asked, and gives `user.answer`. */
export async function openPage(browser: Browser, url: string, options: PageOptions = {}) {
  const page = await browser.newPage({ timezoneId: "Asia/Kolkata", ...options });
  const errors: string[] = [];
  const user = {
    questions: [] as string[],
    answer: "" as string | null,
    whileAsked: async (): Promise<unknown> => null,
  };
  page.on("pageerror", ({ message }) => errors.push(message));
  page.on("dialog", async (dialog) => {
    user.questions.push(dialog.message());
    await user.whileAsked();
    await (user.answer === null ? dialog.dismiss() : dialog.accept(user.answer));
  });
  onTestFinished(async () => {
    await page.close();
    expect(errors).toEqual([]);
  });
  await page.goto(url);
  return {
    page,
    user,
    async click(role: "button" | "link", name: string) {
      await page.getByRole(role, { name, exact: true }).click();
      const width = await page.evaluate("document.documentElement.scrollWidth");
      expect(width).toBe(page.viewportSize()?.width);
    },
    fill: (label: string, text: string) => page.getByLabel(label, { exact: true }).fill(text),
    sees: (text: string | RegExp) => page.getByText(text).first().waitFor(),
  };
}
