// The bounds within which forgetting.pml is checked. Servers are letters, and `a` leads at first.
// Unless a case says otherwise, it has one fault, one further election and one proposal.
// test/core/raft/forgetting.test.ts plays each counterexample on the real code, under the same name.

// biome-ignore format: a table
export const CASES = [
  { name: "one voter is moved", voters: "a", moved: "a", faults: 2, elections: 2 },
  { name: "two voters: a copy or a lost end", voters: "ab", stale: "b", cut: "b", moved: "ab", faults: 2, elections: 2 },
  { name: "three voters: a copy or a lost end", voters: "abc", stale: "abc", cut: "abc" },
  { name: "two voters become three", voters: "ab", next: "abc", stale: "ab", proposals: 0 },
  { name: "three voters become two", voters: "abc", next: "ab", stale: "abc", proposals: 0 },

  { name: "a wiped voter keeps its identity", off: ["DETECTION"], voters: "abc", stale: "c" },
  { name: "a copy follows a deposed leader", off: ["EXCLUSION"], voters: "abc", stale: "c" },
  { name: "a copy asks only the voters that it remembers", off: ["NEWEST_VOTERS"], voters: "abc", next: "abcde", stale: "a", candidates: "b", isInTurn: true, proposals: 0, isLarge: true },
  { name: "an old acknowledgement ends a recovery", off: ["NOOP"], voters: "abc", stale: "c" },
  { name: "a forgotten vote elects a late candidate", off: ["NOOP"], voters: "abcde", stale: "c", candidates: "e", isLarge: true },
  { name: "a copy votes for a log behind the answers", off: ["FLOOR"], voters: "abc", stale: "c" },
  { name: "a copy ends before its entries are durable", off: ["DURABLE_FLOOR"], voters: "abc", stale: "c", unsynced: "c", faults: 2, candidates: "b" },
  { name: "a copy votes twice in the highest term", off: ["NEXT_TERM", "SPENT_VOTE"], voters: "abc", stale: "c", elections: 2, proposals: 0 },
  { name: "the same image returns with the same number", off: ["NEW_NUMBER"], voters: "abc", stale: "c", faults: 2, candidates: "b" },
  { name: "a third voter joins without the second knowing", off: ["JOINT"], voters: "ab", next: "abc", stale: "a" },
  { name: "an uncommitted removal hides a voter", off: ["JOINT"], voters: "abc", next: "ab", stale: "b", elections: 2, proposals: 0 },
  { name: "a removed leader counts a forgotten acknowledgement", off: ["FENCE"], voters: "abcd", next: "bcd", stale: "c", candidates: "d", isLarge: true },
  { name: "a removed candidate counts a forgotten vote", off: ["NEXT_TERM"], voters: "abcd", next: "bcd", stale: "c", candidates: "ad", elections: 2, proposals: 0, isLarge: true },
  { name: "a removed candidate is two terms ahead", off: ["PRE_VOTE_TERM"], voters: "abcd", next: "bcd", stale: "c", candidates: "ad", isInTurn: true, elections: 3, proposals: 0, isLarge: true },
  { name: "limit: a copy of the only voter has nobody to ask", isLimit: true, voters: "a", next: "abc", stale: "a" },

  { name: "all rules, three voters: two elections", voters: "abc", stale: "c", cut: "c", elections: 2, isLarge: true },
  { name: "all rules, three voters: one forgets twice", voters: "abc", stale: "c", cut: "c", faults: 2, isLarge: true },
  { name: "all rules, three voters: one copy is old, and another is current", voters: "abc", stale: "c", moved: "ab", faults: 2, isLarge: true },
  { name: "all rules, unsynced entries: a copy crashes", voters: "abc", stale: "c", unsynced: "c", faults: 2, isLarge: true },
  { name: "all rules, unsynced entries: a copy, and the first leader crashes", voters: "abc", stale: "c", unsynced: "a", faults: 2, isLarge: true },
  { name: "all rules, unsynced entries: three voters become two", voters: "abc", next: "ab", stale: "b", unsynced: "b", faults: 2, candidates: "c", proposals: 0, isLarge: true },
  { name: "all rules, three voters become two: two elections", voters: "abc", next: "ab", stale: "b", elections: 2, proposals: 0, isLarge: true },
  { name: "all rules, a wiped voter is replaced", voters: "abc", next: "abd", stale: "ab", cut: "ab", candidates: "abd", proposals: 0, isLarge: true },
  { name: "all rules, the leader of four is removed", voters: "abcd", next: "bcd", stale: "c", candidates: "ad", isLarge: true },
  { name: "all rules, the leader of four is removed, and stands twice", voters: "abcd", next: "bcd", stale: "c", candidates: "ad", isInTurn: true, elections: 3, proposals: 0, isLarge: true },
  { name: "all rules, five voters", voters: "abcde", stale: "c", candidates: "e", isLarge: true },
  { name: "all rules, three voters become five", voters: "abc", next: "abcde", stale: "a", candidates: "b", isInTurn: true, proposals: 0, isLarge: true },
];
