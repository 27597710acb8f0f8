package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// writePackages makes the packages that nfpm.yaml describes. The version of nfpm is pinned in tools/go.mod.
func writePackages(ctx context.Context, t target, r release, tree, out string, formats ...string) error {
	nfpm, err := commandOutput(ctx, nil, "go", "tool", "-C", "packaging/tools", "-n", "nfpm")
	if err != nil {
		return err
	}
	if out, err = filepath.Abs(out); err != nil {
		return err
	}
	for _, format := range formats {
		c := exec.CommandContext(ctx, nfpm, "package", "--config", "nfpm.yaml", "--packager", format, "--target", out)
		c.Env = append(os.Environ(), "ARCH="+t.arch, "VERSION="+r.version, "STAGE="+tree, fmt.Sprintf("SOURCE_DATE_EPOCH=%d", r.time.Unix()))
		if text, err := c.CombinedOutput(); err != nil {
			return fmt.Errorf("nfpm, %s: %w\n%s", format, err, text)
		}
	}
	return nil
}
