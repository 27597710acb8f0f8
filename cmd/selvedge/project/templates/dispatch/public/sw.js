// This service worker keeps the files of the page, so that it loads without a network. The client keeps the data.

const files = ['/', '/app.js', '/app.css', '/config.json']
const slowMillis = 3000

self.addEventListener('install', (event) => {
  event.waitUntil(caches.open('page').then((cache) => cache.addAll(files)).then(() => self.skipWaiting()))
})

// The network comes first, so that a deploy or a rollback shows at the next reload.
self.addEventListener('fetch', (event) => {
  const { origin, pathname } = new URL(event.request.url)
  if (event.request.method !== 'GET' || origin !== location.origin || !files.includes(pathname)) return
  const fresh = fetch(pathname)
  event.waitUntil(fresh.then((response) => response.ok && store(pathname, response.clone())).catch(() => {}))
  event.respondWith(freshOrStored(pathname, fresh))
})

async function store(path, response) {
  await (await caches.open('page')).put(path, response)
}

async function freshOrStored(path, fresh) {
  const response = await Promise.race([fresh.catch(() => {}), new Promise((resolve) => setTimeout(resolve, slowMillis))])
  const served = response && response.status < 500 && response.status !== 429
  return served ? response : await caches.match(path) ?? fresh
}
