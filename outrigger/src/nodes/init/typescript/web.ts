// The web server. It keeps no state, so each host runs one. `outrigger dev --web` runs it here.

import { readFileSync } from 'node:fs';
import { AppClient, isMain, listen, webHandler } from 'outrigger';
import { add, notes } from './app.ts';

const page = readFileSync(new URL('index.html', import.meta.url), 'utf8');

// Tests pass a `Sandbox` as the client.
export function site(client: AppClient) {
  // Browsers may use only these functions, at /api/call/NAME and /api/query/NAME.
  const api = webHandler(client, { functions: [add, notes] });

  return async (request: Request): Promise<Response> => {
    const { pathname } = new URL(request.url);
    if (pathname.startsWith('/api/')) return api(request);
    if (pathname !== '/') return new Response('There is no such page.', { status: 404 });
    return new Response(page, { headers: { 'Content-Type': 'text/html' } });
  };
}

// The client finds the nodes and its token by itself.
if (isMain(import.meta)) await listen(site(new AppClient()));
