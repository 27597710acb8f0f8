import { mergeTokens } from './tokens.js'

const mergeAbove = 4
const maxTokens = 12 // older locations take 16

/**
 * Session holds the tokens that together cover everything that the client has seen. One is enough for sequential calls. Two concurrent
 * calls get two tokens of which neither covers the other, so both are kept until a request that carried both is answered.
 */
export class Session {
  tokens: string[] = []
  /** The location of the newest answer. */
  at = ''
  private frozen: string[] = []

  get text(): string {
    return this.tokens.join(',')
  }

  set text(text: string) {
    this.tokens = [...new Set(text.split(',').map((token) => token.trim()).filter(Boolean))]
  }

  /** answered replaces the tokens that a request carried with the token of its answer. */
  answered(sent: string[], token: string | null): void {
    if (token) this.tokens = [...this.tokens.filter((have) => have !== token && !sent.includes(have)), token]
    if (this.tokens.length > mergeAbove) this.merge()
  }

  /**
   * merge leaves the result of an earlier merge unchanged until an answer replaces it. Otherwise no answer of a busy client would match
   * it, and the rows that a location has dropped would stay in the session.
   */
  private merge(): void {
    const frozen = this.tokens.length > maxTokens ? [] : this.frozen.filter((token) => this.tokens.includes(token))
    this.tokens = [...frozen, ...mergeTokens(this.tokens.filter((token) => !frozen.includes(token)))]
    this.frozen = frozen.length > 0 ? frozen : this.tokens.slice(0, mergeAbove)
  }

  /** elsewhere reports whether the session's newest answer came from another location. */
  elsewhere(at: string): boolean {
    return this.tokens.length > 0 && this.at !== at
  }
}
