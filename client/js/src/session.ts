import { mergeTokens } from './tokens.js'

const mergeAbove = 4

/**
 * Session holds the tokens that together cover everything that the client has seen. One is enough for sequential calls. Two concurrent
 * calls get two tokens of which neither covers the other, so both are kept until a request that carried both is answered.
 */
export class Session {
  tokens: string[] = []
  /** The location of the newest answer. */
  at = ''

  get text(): string {
    return this.tokens.join(',')
  }

  set text(text: string) {
    this.tokens = [...new Set(text.split(',').map((token) => token.trim()).filter(Boolean))]
  }

  /** answered replaces the tokens that a request carried with the token of its answer. */
  answered(sent: string[], token: string | null): void {
    if (token) this.tokens = [...this.tokens.filter((have) => have !== token && !sent.includes(have)), token]
    if (this.tokens.length > mergeAbove) this.tokens = mergeTokens(this.tokens)
  }

  /** elsewhere reports whether the session's newest answer came from another location. */
  elsewhere(at: string): boolean {
    return this.tokens.length > 0 && this.at !== at
  }
}
