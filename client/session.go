package client

import (
	"slices"
	"strings"
	"sync"
)

// session holds the tokens that together say what the client has seen.
//
// One token is enough while calls follow each other: an answer covers what its
// request carried. Two calls at the same time send the same token and get two
// answers of which neither needs to cover the other, so both are kept, and
// the next answer to a request that carried both replaces both.
type session struct {
	mu     sync.Mutex
	tokens []string // guarded by mu; never changed in place
	text   string   // the joined tokens, or empty if they have changed; guarded by mu
	frozen int      // how many leading tokens are left out of merges; guarded by mu
	at     string   // location of the newest answer; guarded by mu
}

const tokenSeparator = ","

// snapshot returns the tokens, and the header that carries them.
func (s *session) snapshot() (tokens []string, header string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.text == "" {
		s.text = strings.Join(s.tokens, tokenSeparator)
	}
	return s.tokens, s.text
}

func (s *session) header() string {
	_, text := s.snapshot()
	return text
}

func (s *session) set(text string) {
	var tokens []string
	for part := range strings.SplitSeq(text, tokenSeparator) {
		if part = strings.TrimSpace(part); part != "" && !slices.Contains(tokens, part) {
			tokens = append(tokens, part)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tokens, s.text, s.frozen = tokens, "", 0
}

// answered replaces what the request carried by what its answer says.
func (s *session) answered(sent []string, token string) {
	if token == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.tokens) == 1 && s.tokens[0] == token {
		return
	}
	kept, frozen := make([]string, 0, len(s.tokens)+1), s.frozen
	for i, have := range s.tokens {
		if have != token && !slices.Contains(sent, have) {
			kept = append(kept, have)
		} else if i < frozen {
			s.frozen--
		}
	}
	if s.tokens, s.text = append(kept, token), ""; len(s.tokens)-s.frozen > mergeAbove {
		s.merge()
	}
}

// merge leaves the result of an earlier merge unchanged until an answer replaces it. Otherwise no answer of a busy client would match
// it, and the rows that a location has dropped would stay in the session.
func (s *session) merge() {
	if len(s.tokens) > maxTokens {
		s.frozen = 0
	}
	s.tokens = slices.Concat(s.tokens[:s.frozen], mergeTokens(s.tokens[s.frozen:]))
	if s.frozen == 0 {
		s.frozen = min(len(s.tokens), mergeAbove)
	}
}

// served notes which location answered a call.
func (s *session) served(at string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at = at
}

// elsewhere tells whether what the session has seen was answered by another location.
func (s *session) elsewhere(at string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.tokens) > 0 && s.at != at
}

// forget drops what the session has seen, if another location answered that.
func (s *session) forget(at string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.tokens) == 0 || s.at == at {
		return false
	}
	s.tokens, s.text, s.frozen = nil, "", 0
	return true
}
