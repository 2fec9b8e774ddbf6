// Builds the parts that copy a node's data to another: snapshots, and both ends of a download.

import { State } from "../../state/state.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { Links } from "../links/links.ts";
import { PART_BYTES_MAX } from "../wire/snapshot-wire.ts";
import { encodeTransfer } from "../wire/transfer-wire.ts";
import type { SendTransfer } from "./download.ts";
import { Downloads } from "./downloads.ts";
import { PinBudget } from "./pin-budget.ts";
import { type MembershipIn, Snapshots } from "./snapshots.ts";
import { Uploads } from "./uploads.ts";

export interface TransferParts {
  readonly snapshots: Snapshots;
  readonly downloads: Downloads;
  readonly uploads: Uploads;
  readonly pins: PinBudget;
  readonly duties: readonly Duty[];
}

export function buildTransfer(context: NodeContext, links: Links): TransferParts {
  const { options, replica, output } = context;
  const send: SendTransfer = (to, message) => {
    const route = links.routeTo(to, message.kind === "part" ? "bulk" : "control");
    if (route !== null) links.send(route.link, encodeTransfer(route.route, message));
  };
  const pins = new PinBudget(context);
  const downloads = new Downloads(context, links, send);
  const { producersMax, snapshotBytesMax, electionTimeoutMax: askAgainAfter } = options;
  const partBytes = options.snapshotPartBytes ?? PART_BYTES_MAX;
  const bounds = { snapshotBytesMax, partBytes, askAgainAfter };
  const membershipIn: MembershipIn = ({ at, state }) =>
    State.restore(producersMax, at, state)?.committedMembership ?? null;
  const snapshots = new Snapshots(bounds, replica, links, output, membershipIn, {
    pins,
    downloads,
  });
  const uploads = new Uploads(context, send, pins, snapshots);
  return { snapshots, downloads, uploads, pins, duties: [pins, downloads, uploads] };
}
