// An event is whatever the browser sends, so functions check each of its values.

export function refuse(status: number, code: string, message: string): never {
  throw new FunctionError(message, { status, code })
}

export function text(value: unknown, name: string, min: number, max: number): string {
  const trimmed = typeof value === 'string' ? value.trim() : null
  if (trimmed === null || trimmed.length < min || trimmed.length > max) refuse(400, 'bad-input', `The ${name} needs ${min} to ${max} characters.`)
  return trimmed
}

export function count(value: unknown, name: string, max: number): number {
  if (typeof value !== 'number' || !Number.isInteger(value) || value < 1 || value > max) {
    refuse(400, 'bad-input', `The ${name} must be a whole number from 1 to ${max}.`)
  }
  return value
}

export function key(value: unknown, name: string): string {
  return typeof value === 'string' && /^[\w-]{1,100}$/.test(value) ? value : refuse(400, 'bad-input', `Give the key of the ${name}.`)
}
