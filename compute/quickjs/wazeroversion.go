package quickjs

import (
	"context"
	"sync"

	"github.com/tetratelabs/wazero"
)

// CacheWazeroVersion must be called before a runtime or a compilation cache is created. wazero stores its version in a package variable
// on first use, without a lock, so the first two engines of a process would race.
var CacheWazeroVersion = sync.OnceFunc(func() {
	ctx := context.Background()
	_ = wazero.NewRuntime(ctx).Close(ctx) // it only frees memory
})
