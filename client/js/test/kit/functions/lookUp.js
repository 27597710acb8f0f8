export default async function () {
  try {
    const response = await fetch('https://api.example/a?b=c', { method: 'PUT', headers: { 'X-Key': 'k' }, body: 'grüß' })
    return [response.status, response.headers.get('x-kind'), await response.text()]
  } catch (error) {
    return `${error.message} ${error.cause ?? ''}`
  }
}
