// What went wrong with a request, and what to do next, in words.

// ApiError is how every failed request ends. status is the HTTP status, 0 when
// no answer came; num and code are the server's errorNum and errorCode; next
// says what to do. body has the server's answer, when it was JSON, and text has it as it came.
export class ApiError extends Error {
  constructor({ status, num = 0, code = '', message, next, body = null, text = '', retryAfter = 0 }) {
    super(message)
    this.name = 'ApiError'
    this.status = status
    this.num = num
    this.code = code
    this.body = body
    this.text = text
    this.retryAfter = retryAfter
    this.next = next ?? (code === 'outside-region' ? outsideStep(body?.region) : nextStep(status, code))
  }
}

const steps = {
  'bad-parameter': 'Correct the value that the message names.',
  'bad-json': 'Correct the text at the line and column that the message names.',
  'bad-document': 'A document is a JSON object: it begins with { and ends with }.',
  'bad-file': 'Correct the file, or change how it is read.',
  'bad-key': "Use a key of 1 to 254 letters, digits and _ - : . @ ( ) + , = ; $ ! * ' %.",
  'bad-name': 'Use a name of up to 64 letters, digits, _ and -, starting with a letter.',
  'bad-edge': 'Give _from and _to, each as collection/key.',
  unauthorized: 'Sign in with a valid user or API key.',
  forbidden: 'Sign in as a user with this permission.',
  'only-in-system': 'Choose the fabric _system at the top, then try again.',
  'fabric-not-found': 'Choose another fabric at the top: this one was dropped, or does not exist at this location.',
  'fabric-exists': 'Choose another name.',
  'collection-not-found': 'It was dropped, perhaps at another location. Go back to the list and choose another collection.',
  'collection-exists': 'Choose another name.',
  'document-not-found': 'It was removed. Go back to the list and refresh it.',
  'duplicate-key': 'Choose another key, or open the existing document with this key.',
  'unique-violated': 'Another document has the same value in a unique index. Change one of the two.',
  'revision-conflict': 'Another client changed the document since you opened it. Refresh, compare, and save again.',
  'invariant-broken': 'Correct the values that the message names, or look at the tab Promises of the collection.',
  'reference-missing': 'Insert the document that it refers to first, or correct the field that the message names.',
  'still-referenced': 'Remove or change the documents that refer to it first; the message names one.',
  'home-unreachable': 'Look for cut links on the Planet page. Try again when the location that the message names can be reached.',
  'deputy-unreachable': 'Look for cut links on the Planet page. Try again when one of the locations that the message names can be reached.',
  'out-of-bounds': 'Change the number by less, or wait until it has room again.',
  'rights-unreachable': 'Look for cut links on the Planet page. Try again when the locations that the message names can be reached, or change the number by less.',
  'upgrade-needed': 'Upgrade every location of the fabric, then try again.',
  'write-conflict': 'Other clients were writing the same documents. Try again.',
  'index-not-found': 'Refresh the list of indexes.',
  'unique-needs-local': 'Unique indexes need a local collection. For this one, add a unique key to its promises.',
  'crdt-unchangeable': 'Declare a new field with the type that you need.',
  'document-too-large': 'Make the document smaller, or split it.',
  'body-too-large': 'Split the request into several.',
  'history-gone': 'Read the data again, then follow the changes from there.',
  'deadline-exceeded': 'Another location is behind or cut off; see the Planet page. Try again, or allow more time.',
  overloaded: 'Wait a second and try again.',
  'read-only': 'This location accepts no writes now; the message says why. Open the console at another location.',
  'shutting-down': 'Open the console at another location.',
  misdirected: 'Open the console under localhost or an IP address, or add the name to http.hosts.',
  'wrong-scope': 'Under Region at the top of the page, choose the region of these rows. To write global collections, choose none.',
  'region-not-found': 'The layer Regions of the Planet page lists the regions. Create one with selvedge region create.',
  'region-unreachable': 'Look for cut links on the Planet page, or choose the region at the top of the page to ask a member directly.',
  'subject-moving': 'Its data subject is moving to another region. Try again in a moment.',
  'subject-moved': 'Its data subject has moved to another region. Use the new name at the beginning of the key.',
  'subject-erased': 'Its data subject was erased. Use another key.',
  'dev-only': 'Links can be cut and delayed only in selvedge dev.',
  'not-available': 'The message names the alternative.',
  'route-not-found': 'This location runs an older version. Upgrade it.',
  'resource-limit': 'Add a LIMIT, or a FILTER that an index serves, or raise the limits in the configuration.',
  'query-killed': 'Run it again if you still need the result.',
  'query-parse': 'Correct the query at the place that the message shows.',
  'query-queue-full': 'Wait a second and try again, or end a running query.',
  'query-bind-missing': 'Enter a value for the bind parameter that the message names.',
  'query-bind-undeclared': 'Use the bind parameter in the query, or remove its value.',
  'cursor-not-found': 'Run the query again: its cursor was read to the end or has expired.',
  'too-many-open': 'Wait until others have ended, or close some.',
  'location-not-found': 'Choose a location that the Planet page shows.',
  refused: 'The message names the rule.',
  internal: 'Search the log of the location for the request id of the message.',
}

function outsideStep(region) {
  return `The policy of the region keeps its data at its members. Choose ${region || 'one region'} under Region at the top of the page: the console then asks a member.`
}

// nextStep is what to do after a failure.
export function nextStep(status, code) {
  if (Object.hasOwn(steps, code)) return steps[code]
  if (code.startsWith('query-')) return 'Correct the query where the message says, and run it again.'
  if (code.startsWith('graph-')) return 'Correct the definition of the graph.'
  if (code.startsWith('transaction-')) return 'Start a new transaction.'
  if (status === 0) return 'Check that the location runs and can be reached. The console keeps trying.'
  if (status === 401) return steps.unauthorized
  if (status === 403) return steps.forbidden
  if (status === 404) return 'It no longer exists. Refresh the list.'
  if (status === 503 || status === 429) return steps.overloaded
  return status >= 500 ? steps.internal : 'Correct the request as the message says.'
}

// aborted tells whether a failure is only that somebody stopped waiting, which
// nobody has to be told.
export function aborted(error) {
  return error?.name === 'AbortError'
}

// ofReply makes the error of an answer that is no success.
export function ofReply(response, text) {
  let body = null
  try {
    body = JSON.parse(text)
  } catch {
    body = null // a proxy's page, or nothing
  }
  const said = body && typeof body === 'object' ? body : {}
  return new ApiError({
    status: response.status,
    num: Number(said.errorNum) || 0,
    code: typeof said.errorCode === 'string' ? said.errorCode : '',
    message: typeof said.errorMessage === 'string' && said.errorMessage ? said.errorMessage : `the location answered with status ${response.status}`,
    body,
    text,
    retryAfter: Number(response.headers.get('Retry-After')) || 0,
  })
}

// ofNetwork makes the error of a request that got no answer.
export function ofNetwork(cause, where) {
  if (cause?.name === 'TimeoutError') {
    return new ApiError({ status: 0, code: 'timeout', message: `${where} did not answer in time`, next: 'Try again. If it happens again, look for cut links on the Planet page.' })
  }
  return new ApiError({ status: 0, code: 'unreachable', message: `${where} cannot be reached` })
}
