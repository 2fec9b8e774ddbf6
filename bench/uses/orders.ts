// The records of the benchmark: orders as JSON, drawn from a seed.

import seedrandom from "seedrandom";
import { z } from "zod";

const WORDS = "red steel kettle lamp oak chair wool scarf green glass bowl mug desk cable".split(
  " ",
);
const ITEM = z.object({ sku: z.string(), name: z.string(), count: z.int(), cents: z.int() });

export const ORDER: z.ZodType = z.object({
  id: z.string(),
  customer: z.string(),
  at: z.string(),
  status: z.string(),
  cents: z.int(),
  items: z.array(ITEM),
});

/** Draws orders of about this many bytes each. */
export function drawOrders(seed: string, count: number, bytes: number): string[] {
  const random = seedrandom(`${seed} ${bytes}`);
  const below = (limit: number): number => Math.floor(random() * limit);
  const hex = (): string => (2 ** 24 + below(2 ** 24)).toString(16).slice(1);
  const word = (): string => WORDS[below(WORDS.length)] as string;
  return Array.from({ length: count }, () => {
    const order = {
      id: `${hex()}-${hex()}-${hex()}`,
      customer: `user-${below(5000)}`,
      at: new Date(1.79e12 + below(1e9)).toISOString(),
      status: ["paid", "open", "sent"][below(3)],
      cents: below(99_999),
      items: [] as object[],
    };
    for (let size = JSON.stringify(order).length; size < bytes - 40;) {
      const name = `${word()} ${word()} ${word()}`;
      const item = { sku: `SKU-${hex()}`, name, count: 1 + below(5), cents: below(9999) };
      order.items.push(item);
      size += JSON.stringify(item).length + 1;
    }
    return JSON.stringify(order);
  });
}
