package project

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
)

// PackageFile lists the npm packages of a project.
const PackageFile = "package.json"

// NeedInstall reports whether the files of a new project list npm packages that its code imports.
func (f Files) NeedInstall() bool {
	var listed struct{ Dependencies object }
	return json.Unmarshal(f[PackageFile], &listed) == nil && len(listed.Dependencies) > 0
}

// missingPackage matches the bundler's advice for an import that it cannot find.
var missingPackage = regexp.MustCompile(`run npm install ([^\s,]+)`)

// lacksInstall reports whether the bundler has failed on a package that package.json lists and node_modules lacks.
func (l *loader) lacksInstall(bundleErr error) bool {
	var listed struct{ Dependencies, DevDependencies object }
	if text, err := l.root.ReadFile(PackageFile); err != nil || json.Unmarshal(text, &listed) != nil {
		return false
	}
	for _, match := range missingPackage.FindAllStringSubmatch(bundleErr.Error(), -1) {
		name := match[1]
		_, err := os.Stat(filepath.Join(l.Dir, "node_modules", name))
		if err != nil && (listed.Dependencies[name] != nil || listed.DevDependencies[name] != nil) {
			return true
		}
	}
	return false
}
