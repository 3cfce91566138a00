// Only for the check of our sources. Debian's types of Node.js are older than TypeScript 5.7,
// and without this their Buffer is no Uint8Array.
interface Buffer {
  slice(start?: number, end?: number): Buffer & Uint8Array<ArrayBuffer>;
}
