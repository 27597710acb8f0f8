import { SelvedgeError } from '@selvedge-db/client'

export const find = <T extends HTMLElement = HTMLElement>(selector: string, root: ParentNode = document) => root.querySelector<T>(selector)!

// fill sets the text of the elements with these class names. Text stays text, so users cannot add markup.
export function fill<T extends HTMLElement>(root: T, texts: Record<string, string>): T {
  for (const [name, text] of Object.entries(texts)) find(`.${name}`, root).textContent = text
  return root
}

// clone makes an element from a <template> of index.html.
export function clone(id: string, texts: Record<string, string> = {}): HTMLElement {
  return fill(document.importNode(find<HTMLTemplateElement>(`#${id}`).content.firstElementChild as HTMLElement, true), texts)
}

export const credits = (amount: number) => `${amount.toLocaleString('en')} ${amount === 1 ? 'credit' : 'credits'}`

function explain(error: unknown): string {
  if (error instanceof SelvedgeError && error.code === 'rights-unreachable') {
    return 'The rest of your credits is at a location that cannot be reached. Bid less, or try again later.'
  }
  return error instanceof Error ? error.message : String(error)
}

export function showError(error: unknown) {
  find('#notice').textContent = explain(error)
}

// onSubmit disables the form's button while `send` runs, and shows its message or error in the form.
export function onSubmit(form: HTMLFormElement, send: (fields: Record<string, string>) => Promise<string | void>) {
  const [button, output] = [find<HTMLButtonElement>('button', form), find('output', form)]
  form.onsubmit = async (event) => {
    event.preventDefault()
    button.disabled = true
    output.textContent = ''
    output.textContent = await send(Object.fromEntries(new FormData(form)) as Record<string, string>).catch(explain) ?? ''
    button.disabled = false
  }
}
