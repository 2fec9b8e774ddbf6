import * as zstd from "@bokuweb/zstd-wasm";
import kafkajs from "kafkajs";
import snappy from "kafkajs-snappy";
import lz4 from "lz4-napi";

// kafkajs has only gzip built in.
const plugin = (pack, unpack) => () => ({
  compress: async ({ buffer }) => Buffer.from(await pack(buffer)),
  decompress: async (buffer) => Buffer.from(await unpack(buffer)),
});
await zstd.init();
Object.assign(kafkajs.CompressionCodecs, {
  2: snappy,
  3: plugin(lz4.compressFrame, lz4.decompressFrame),
  4: plugin(zstd.compress, zstd.decompress),
});

export const { Kafka } = kafkajs;
