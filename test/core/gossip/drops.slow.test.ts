// Dropped input is always counted, and reported once a minute for each source.
import { describe, expect, test } from "vitest";
import type { Instant } from "../../../src/core/base/ids.ts";
import { DROP_SOURCES_MAX, DropLog } from "../../../src/core/gossip/drops.ts";

const atSecond = (second: number): Instant => (second * 1_000_000) as Instant;

describe("dropped input", () => {
  test("is counted by reason", () => {
    const ledger = new DropLog();
    ledger.note(atSecond(1), "10.0.0.1:1", "malformed");
    ledger.note(atSecond(1), "10.0.0.2:1", "malformed");
    ledger.note(atSecond(1), "10.0.0.2:1", "crc-mismatch");
    expect(ledger.counts).toEqual({ malformed: 2, "crc-mismatch": 1 });
  });

  test("is reported once a minute for each source, with the number since then", () => {
    const ledger = new DropLog();
    expect(ledger.note(atSecond(1), "a", "malformed")).toEqual({
      level: "warn",
      what: "gossip-dropped",
      facts: { source: "a", reason: "malformed", untoldSinceLast: 0 },
    });
    expect(ledger.note(atSecond(2), "b", "malformed")).not.toBeNull();
    expect(ledger.note(atSecond(3), "a", "malformed")).toBeNull();
    expect(ledger.note(atSecond(60), "a", "empty")).toBeNull();
    expect(ledger.note(atSecond(61), "a", "empty")?.facts).toMatchObject({ untoldSinceLast: 2 });
    expect(ledger.note(atSecond(62), "a", "empty")).toBeNull();
  });

  test("that another key causes is reported with the likely cause", () => {
    const facts = new DropLog().note(atSecond(1), "a", "undecryptable")?.facts;
    expect(facts?.["cause"]).toContain("gossip-keyring-file");
  });

  test("that correct members cause, too, is counted but not reported", () => {
    const ledger = new DropLog();
    expect(ledger.note(atSecond(1), "a", "no-such-ping")).toBeNull();
    expect(ledger.note(atSecond(1), "a", "after-leave")).toBeNull();
    expect(ledger.counts).toEqual({ "no-such-ping": 1, "after-leave": 1 });
    expect(ledger.note(atSecond(1), "a", "malformed")?.facts).toMatchObject({ untoldSinceLast: 0 });
  });

  test("from too many sources is reported as one source", () => {
    const ledger = new DropLog();
    let reported = 0;
    for (let source = 0; source < 10_000; source++) {
      if (ledger.note(atSecond(1), `10.0.0.1:${source}`, "empty") !== null) reported++;
    }
    expect(reported).toBe(DROP_SOURCES_MAX + 1);
    expect(ledger.counts).toEqual({ empty: 10_000 });
    expect(ledger.note(atSecond(62), "10.0.0.1:1", "empty")).not.toBeNull();
    expect(ledger.note(atSecond(200), "new", "empty")?.facts["source"]).toBe("new");
  });
});
