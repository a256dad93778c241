const { CompressionTypes, CompressionCodecs } = require('kafkajs')

// The codecs that kafkajs leaves to others. One that is not installed fails where it is used.
const codecs = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP, snappy: CompressionTypes.Snappy, lz4: CompressionTypes.LZ4, zstd: CompressionTypes.ZSTD }
CompressionCodecs[CompressionTypes.Snappy] = () => require('kafkajs-snappy')()
CompressionCodecs[CompressionTypes.LZ4] = () => {
  const lz4 = require('lz4js')
  return { compress: async encoder => Buffer.from(lz4.compress(encoder.buffer)), decompress: async buffer => Buffer.from(lz4.decompress(buffer)) }
}
let zstd // begun once: the client asks for its codec again for each batch
const zstdReady = async () => { zstd = zstd || require('@bokuweb/zstd-wasm').init().then(() => require('@bokuweb/zstd-wasm')); return zstd }
CompressionCodecs[CompressionTypes.ZSTD] = () => ({
  compress: async encoder => Buffer.from((await zstdReady()).compress(encoder.buffer, 3)),
  decompress: async buffer => Buffer.from((await zstdReady()).decompress(buffer))
})

module.exports = codecs
