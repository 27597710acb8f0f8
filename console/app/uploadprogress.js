// A request that reports how much of its body is sent, which fetch cannot do.

/**
 * Sends a body, and answers or fails as fetch does.
 * @param {string} url
 * @param {{method: string, headers: Headers, body: Blob, signal?: AbortSignal}} options
 * @param {(sent: number) => void} onUpload gets the bytes so far
 * @returns {Promise<Response>}
 */
export function fetchWithProgress(url, { method, headers, body, signal }, onUpload) {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    const request = new XMLHttpRequest()
    const abort = () => request.abort()
    request.open(method, url)
    headers.forEach((value, name) => request.setRequestHeader(name, value))
    request.upload.onprogress = (event) => onUpload(event.loaded)
    request.onload = () => resolve(new Response(request.responseText, { status: request.status, headers: replyHeaders(request) }))
    request.onerror = () => reject(new TypeError('the upload failed'))
    request.onabort = () => reject(signal?.reason ?? new DOMException('The upload was stopped', 'AbortError'))
    request.onloadend = () => signal?.removeEventListener('abort', abort)
    signal?.addEventListener('abort', abort)
    request.send(body)
  })
}

/** @param {XMLHttpRequest} request @returns {[string, string][]} */
function replyHeaders(request) {
  return [...request.getAllResponseHeaders().matchAll(/^([^:\r\n]+): (.*)$/gm)].map(([, name, value]) => [name, value])
}
