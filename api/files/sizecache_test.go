package files

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
)

func TestSizeCacheDropsTheLeastRecentlyUsed(t *testing.T) {
	t.Parallel()
	c, made := newSizeCache(env.RealClock(), 20, 100), ""
	defer c.Close()
	for _, name := range "abacabc" {
		_, _ = c.get(t.Context(), new(api.Call), sizeKey{tenant: string(name)}, func(context.Context) bool { return true }, func() (sizedImage, error) {
			made += string(name)
			return sizedImage{data: make([]byte, 10)}, nil
		})
	}
	if made != "abcbc" || c.Len() != 2 {
		t.Errorf("made %s and kept %d", made, c.Len())
	}
}

func TestResizingWaitsForMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newSizeCache(env.RealClock(), 20, 100)
		defer c.Close()
		if _, err := c.reserve(t.Context(), new(api.Call), 101); api.AsError(err).Code != errcode.FileTooLarge {
			t.Error(err)
		}
		release, _ := c.reserve(t.Context(), new(api.Call), 60)
		ctx, cancel := context.WithCancel(t.Context())
		for range maxWaiting {
			go func() {
				if _, err := c.reserve(ctx, new(api.Call), 60); !errors.Is(err, context.Canceled) {
					t.Error(err)
				}
			}()
		}
		synctest.Wait()
		if _, err := c.reserve(ctx, new(api.Call), 1); api.AsError(err).Code != errcode.Overloaded {
			t.Error(err)
		}
		cancel()
		synctest.Wait()
		release()
	})
}
