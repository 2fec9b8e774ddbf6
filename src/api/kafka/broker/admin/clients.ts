// What Kafka stores about clients and Cairn does not: delegation tokens, quotas and subscriptions to metrics.

import { ERROR } from "../../protocol/error-codes.ts";
import {
  AlterClientQuotas,
  CreateDelegationToken,
  DescribeClientQuotas,
  DescribeDelegationToken,
  ExpireDelegationToken,
  ListConfigResources,
  RenewDelegationToken,
} from "../../protocol/operator-apis.ts";
import { OK, refused } from "../errors.ts";
import { type ApiHandler, serve } from "../handler.ts";
import { asIs, forAnyone, forCluster } from "../rights.ts";

const NO_QUOTAS = refused(ERROR.policyViolation, "Cairn has no quotas");
const NO_TOKENS = { errorCode: ERROR.delegationTokenAuthDisabled };

export const CLIENT_HANDLERS: readonly ApiHandler[] = [
  serve(DescribeClientQuotas, forCluster("describe-configs", asIs), () => OK),
  serve(
    AlterClientQuotas,
    forCluster("alter-configs", ({ entries }, denied) => ({
      entries: entries.map(({ entity }) => ({ entity, ...denied })),
    })),
    ({ entries }) => ({
      entries: entries.map(({ entity, ops }) => ({
        entity,
        ...(ops.every(({ remove }) => remove) ? OK : NO_QUOTAS),
      })),
    }),
  ),
  serve(ListConfigResources, forCluster("describe-configs", asIs), () => OK),
  serve(CreateDelegationToken, forAnyone(), () => NO_TOKENS),
  serve(RenewDelegationToken, forAnyone(), () => NO_TOKENS),
  serve(ExpireDelegationToken, forAnyone(), () => NO_TOKENS),
  serve(DescribeDelegationToken, forAnyone(), () => NO_TOKENS),
];
