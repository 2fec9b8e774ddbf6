// Kafka's APIs for the access rules in the log. Until those are enabled, they answer as Kafka does
// without an authorizer: MirrorMaker then copies no rules of another cluster.

import { isFault } from "../../../../core/base/faults.ts";
import type { Steps } from "../../../../core/base/steps.ts";
import {
  type AccessChange,
  type AccessRule,
  NOT_ENABLED,
  OPERATIONS,
  PATTERN_TYPES,
  PERMISSIONS,
  RESOURCE_TYPES,
  subjectOfRule,
} from "../../../../core/entries/access.ts";
import { GRANT, LIST_RIGHTS, type Need } from "../../../service/access.ts";
import { coversName } from "../../../service/rights/matching.ts";
import { validateNewRule } from "../../../service/rights/validation.ts";
import { eachInSteps, inChunks, type Sliced } from "../../../service/slices.ts";
import { CreateAcls, DeleteAcls, DescribeAcls } from "../../protocol/cluster-apis.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import type { RequestOf } from "../../protocol/schema.ts";
import { currentCluster } from "../cluster.ts";
import { OK, type Result, refused, resultOf } from "../errors.ts";
import {
  type ApiHandler,
  Disconnect,
  type KafkaCall,
  type Reply,
  type Right,
  serve,
} from "../handler.ts";
import { asIs, denialOfCluster } from "../rights.ts";

type Filter = RequestOf<typeof DescribeAcls>;

const DISABLED = refused(ERROR.securityDisabled, NOT_ENABLED);
const UNKNOWN_CODE = refused(ERROR.invalidRequest, "the filter has an unknown code");
/** In a filter: any value; and as the pattern type, every rule that covers the name. */
const [ANY, MATCH] = [1, 2];
/** The codes of the first values in the lists of entries/access.ts. */
const [FIRST, FIRST_PATTERN] = [2, 3];
/** The rules in one entry. */
const ENTRY_RULES = 100;

export const ACL_HANDLERS: readonly ApiHandler[] = [
  serve(DescribeAcls, ifEnabled(LIST_RIGHTS, asIs), describe),
  serve(
    CreateAcls,
    ifEnabled(GRANT, ({ creations }, denied) => ({ results: creations.map(() => denied) })),
    create,
  ),
  serve(
    DeleteAcls,
    ifEnabled(GRANT, ({ filters }, denied) => ({ filterResults: filters.map(() => denied) })),
    remove,
  ),
];

/** The handler runs on a member that has caught up, so a tool sees its own changes at every broker. */
export function ifEnabled<Request, Response>(
  need: Need,
  refuse: (request: NoInfer<Request>, denied: Result, call: KafkaCall) => Sliced<NoInfer<Response>>,
  ifDisabled: (call: KafkaCall) => Result | null = () => DISABLED,
): Right<Request, Response> {
  return async (request, call, handle) => {
    const cluster = await currentCluster(call);
    if (cluster instanceof Disconnect) return cluster;
    const { lease } = call.service.rights;
    const denied = lease.views === null ? ifDisabled(call) : denialOfCluster(call, need);
    return denied === null ? handle(request, call) : refuse(request, denied, call);
  };
}

export async function changeRights(
  { service, caller }: KafkaCall,
  change: Partial<AccessChange>,
): Promise<Result> {
  const answer = await service.rights.change(caller, change, { mayForward: true });
  if (!isFault(answer)) return OK;
  return answer.code === "change-refused"
    ? refused(ERROR.policyViolation, answer.what)
    : resultOf("admin", answer);
}

/** The result of each rule. A request that fails halfway leaves no more allowed than before or after it. */
async function changeRules(
  call: KafkaCall,
  list: "addRules" | "removeRules",
  rules: Iterable<AccessRule>,
): Promise<Map<AccessRule, Result>> {
  const widens = ({ permission }: AccessRule): number =>
    Number((permission === "allow") === (list === "addRules"));
  const ordered = [...rules].sort((a, b) => widens(a) - widens(b));
  const results = new Map<AccessRule, Result>();
  let result = OK;
  await call.service.slices.mapInOrder(inChunks(ordered, ENTRY_RULES), async (chunk) => {
    if (result === OK) result = await changeRights(call, { [list]: chunk });
    for (const rule of chunk) results.set(rule, result);
  });
  return results;
}

async function create(
  { creations }: RequestOf<typeof CreateAcls>,
  call: KafkaCall,
): Promise<Reply<typeof CreateAcls>> {
  const { slices } = call.service;
  const checked = await slices.map(creations, (given) => {
    const rule = {
      principal: given.principal,
      resourceType: RESOURCE_TYPES[given.resourceType - FIRST] ?? `${given.resourceType}`,
      name: given.resourceName,
      patternType:
        PATTERN_TYPES[given.resourcePatternType - FIRST_PATTERN] ?? `${given.resourcePatternType}`,
      operation: OPERATIONS[given.operation - FIRST] ?? `${given.operation}`,
      permission: PERMISSIONS[given.permissionType - FIRST] ?? `${given.permissionType}`,
      host: given.host,
    } as AccessRule;
    return validateNewRule(rule, call.service.access) ?? rule;
  });
  const stored = await changeRules(
    call,
    "addRules",
    checked.filter((each) => typeof each !== "string"),
  );
  return {
    results: await slices.map(checked, (each) =>
      typeof each === "string" ? refused(ERROR.invalidRequest, each) : (stored.get(each) as Result),
    ),
  };
}

async function describe(filter: Filter, call: KafkaCall): Promise<Reply<typeof DescribeAcls>> {
  const matches = matcherOf(filter);
  if (matches === null) return UNKNOWN_CODE;
  const resources = new Map<string, Binding & { acls: Binding[] }>();
  await call.service.slices.each(findCandidates(filter, call), (rule) => {
    if (!matches(rule)) return;
    const binding = bindingOf(rule);
    const key = `${binding.resourceType} ${binding.patternType} ${binding.resourceName}`;
    if (resources.get(key)?.acls.push(binding) === undefined)
      resources.set(key, { ...binding, acls: [binding] });
  });
  return { ...OK, resources: [...resources.values()] };
}

async function remove(
  { filters }: RequestOf<typeof DeleteAcls>,
  call: KafkaCall,
): Promise<Reply<typeof DeleteAcls>> {
  const found = await call.service.slices.run(findMatches(filters, call));
  if (found === null)
    return {
      filterResults: filters.map(() =>
        refused(ERROR.invalidRequest, "too many filters match the same rules"),
      ),
    };
  const removed = await changeRules(
    call,
    "removeRules",
    new Set(found.flatMap((rules) => rules ?? [])),
  );
  const filterResults = await call.service.slices.map(found, (rules) => {
    if (rules === null) return UNKNOWN_CODE;
    const failure = rules.map((rule) => removed.get(rule)).find((result) => result !== OK);
    return failure ?? { ...OK, matchingAcls: rules.map((rule) => ({ ...OK, ...bindingOf(rule) })) };
  });
  return { filterResults };
}

/**
 * Finds the rules that match each filter, with null for an invalid filter. Returns null if there
 * are too many in all.
 */
function* findMatches(
  filters: readonly Filter[],
  call: KafkaCall,
): Steps<(AccessRule[] | null)[] | null> {
  const found: (AccessRule[] | null)[] = [];
  // Bound the total, because overlapping filters could multiply the size of the response.
  let room = 4 * (call.service.rights.lease.views?.committed.summary().rules ?? 0) + filters.length;
  for (const filter of filters) {
    const matches = matcherOf(filter);
    const rules: AccessRule[] = [];
    if (matches !== null)
      yield* eachInSteps(findCandidates(filter, call), (rule) => matches(rule) && rules.push(rule));
    found.push(matches && rules);
    room -= rules.length;
    if (room < 0) return null;
    yield 1;
  }
  return found;
}

/** Returns the rules that a filter may match: those of its principal, or all if it names none. */
function findCandidates(
  { principalFilter: principal }: Filter,
  { service }: KafkaCall,
): readonly AccessRule[] {
  const view = service.rights.lease.views?.committed;
  if (view === undefined) return [];
  return principal === null ? view.all().rules : view.rulesOf(subjectOfRule({ principal }));
}

/** Null if the filter has an unknown code. */
function matcherOf(filter: Filter): ((rule: AccessRule) => boolean) | null {
  const { resourceNameFilter: name, patternTypeFilter: pattern } = filter;
  const named = (code: number, values: readonly string[]): string | null | undefined =>
    code === ANY ? null : values[code - FIRST];
  const wanted = Object.entries({
    principal: filter.principalFilter,
    host: filter.hostFilter,
    resourceType: named(filter.resourceTypeFilter, RESOURCE_TYPES),
    patternType:
      pattern === ANY || pattern === MATCH ? null : PATTERN_TYPES[pattern - FIRST_PATTERN],
    operation: named(filter.operation, OPERATIONS),
    permission: named(filter.permissionType, PERMISSIONS),
  }).filter(([, value]) => value !== null);
  if (wanted.some(([, value]) => value === undefined)) return null;
  return (rule) =>
    (name === null || (pattern === MATCH ? coversName(rule, name) : rule.name === name)) &&
    wanted.every(([field, value]) => rule[field as keyof AccessRule] === value);
}

type Binding = Record<"resourceType" | "patternType" | "operation" | "permissionType", number> &
  Record<"resourceName" | "principal" | "host", string>;

export function bindingOf(rule: AccessRule): Binding {
  return {
    resourceType: FIRST + RESOURCE_TYPES.indexOf(rule.resourceType),
    resourceName: rule.name,
    patternType: FIRST_PATTERN + PATTERN_TYPES.indexOf(rule.patternType),
    principal: rule.principal,
    host: rule.host,
    operation: FIRST + OPERATIONS.indexOf(rule.operation),
    permissionType: FIRST + PERMISSIONS.indexOf(rule.permission),
  };
}
