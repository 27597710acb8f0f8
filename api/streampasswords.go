package api

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/access"
)

// passwords is the replay cache of one-time passwords for streams: it remembers the used ones until they expire.
type passwords struct {
	mu   sync.Mutex
	used map[string]time.Duration // monotonic time of use, by the password's purpose, which is unique
}

const (
	passwordPurpose  = "stream/"
	maxUsedPasswords = 100_000 // bounds the replay cache, which keeps each password for at least twice its lifetime
)

// Password makes a password that opens one WebSocket of a stream within a
// minute, with the rights of the caller. Each location accepts it once.
func (s Streams) Password(ctx context.Context, e *Envelope) (string, error) {
	text, err := e.ticketFor(ctx, s.service, passwordPurpose+strconv.FormatUint(s.service.rand.Uint64(), 36))
	return text, orNil(err)
}

// RedeemPassword returns the Authorization that stands in for a one-time password.
func (s Streams) RedeemPassword(text string) (authorization string, err error) {
	authorization, purpose, err := s.service.access.Redeem(text)
	if err != nil {
		return "", AsError(err)
	}
	if !strings.HasPrefix(purpose, passwordPurpose) {
		return "", Fail(Unauthorized, "this is not a one-time password for streams: POST /apid/otp gives one").
			WithHelp("Get a new one-time password for each connection.")
	}
	if !s.service.Routes.InFirstSet() {
		_, err := s.service.Sets.askFirst(setRequest{Method: methodUsePassword, Purpose: purpose}, setTimeout)
		return authorization, err
	}
	return authorization, s.service.passwords.markUsed(purpose, s.service.clock.Monotonic())
}

func (p *passwords) markUsed(purpose string, now time.Duration) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, used := p.used[purpose]; used {
		return Fail(Unauthorized, "the one-time password was used already: POST /apid/otp gives another").
			WithHelp("Get a new one-time password for each connection.")
	}
	if len(p.used) >= maxUsedPasswords || len(p.used) > 0 && len(p.used)%1000 == 0 {
		for old, usedAt := range p.used {
			if now-usedAt > 2*access.TicketLife {
				delete(p.used, old)
			}
		}
		if len(p.used) >= maxUsedPasswords {
			return Fail(Overloaded, "%d one-time passwords were used within a minute", maxUsedPasswords)
		}
	}
	if p.used == nil {
		p.used = map[string]time.Duration{}
	}
	p.used[purpose] = now
	return nil
}
