// Which requests of the console run in a region. Definitions belong to the whole fabric, and their routes refuse the header.

const aboutRows = [
  /^\/(changes|conflicts|cursor|export|home|import|live|mesh|provenance|rights|restql\/execute)\b/,
  /^\/query\b(?!\/functions)/,
  /^\/collection\/[^/]+\/(count|figures|truncate|truncate-atomically)$/,
  /^\/streams\/[^/]+\//,
]

/**
 * Reports whether a request takes the header Selvedge-Region.
 * @param {string} method @param {string} target the path, with or without a query @param {string} region
 */
export function runsInRegion(method, target, region) {
  const [path] = target.split('?')
  const [, route, , key] = path.split('/')
  // A regional edge may lead to a global document.
  if (route === 'document' || route === 'files') return key === undefined || key.startsWith(encodeURIComponent(`${region}:`))
  return aboutRows.some((pattern) => pattern.test(path)) || (method === 'GET' && route === 'index')
}
