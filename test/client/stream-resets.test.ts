// After a reset, a connection that writes nothing although its socket is free counts as ended.

import { expect, onTestFinished, test, vi } from "vitest";
import { cancelCall } from "../../src/client/connection/stream-resets.ts";

test.for([
  { what: "has stopped writing", writes: 0, writeQueueSize: 0, disconnects: 1 },
  { what: "writes", writes: 13, writeQueueSize: 0, disconnects: 0 },
  { what: "waits for a slow peer", writes: 0, writeQueueSize: 100, disconnects: 0 },
])("a connection that $what is dropped $disconnects times", (row) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const socket = { bytesWritten: 0, _handle: { writeQueueSize: row.writeQueueSize } };
  const setLocalWindowSize = () => (socket.bytesWritten += row.writes);
  const session = { socket, state: { outboundQueueSize: 1 }, setLocalWindowSize };
  const transport = { handleDisconnect: vi.fn() };
  const call = { cancel: vi.fn(), http2Stream: { closed: false, session }, transport };
  cancelCall(call);
  vi.advanceTimersByTime(10_000);
  expect(call.cancel).toHaveBeenCalledOnce();
  expect(transport.handleDisconnect).toHaveBeenCalledTimes(row.disconnects);
  expect(vi.getTimerCount()).toBe(0);
});
