// For the real types of Node.js, run `npm install --save-dev @types/node`, and delete this file.
declare module 'node:*';
declare const process: { env: Record<string, string | undefined> };
