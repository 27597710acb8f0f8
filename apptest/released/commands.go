package released

import (
	"regexp"
	"strings"
)

var (
	helpSection = regexp.MustCompile(`(?m)^(\S.*):\n((?:  .*\n)+)`)
	helpCommand = regexp.MustCompile(`(?m)^  ([a-z][\w-]*) +[A-Z]`)
	helpFlag    = regexp.MustCompile(`(?m)^  (?:(-\w), |    )(--[\w-]+)(?: (\S+))?  .*?(\(default [^ ]*\))?$`)
)

// Commands parses the help text of each subcommand into Facts: short statements that must stay true in later releases. Each has a
// command as its subject, and says that it exists, or has a certain alias or flag.
func Commands(help func(path []string) string) Facts {
	facts := Facts{}
	facts.addCommand(nil, help)
	return facts
}

func (f Facts) addCommand(path []string, help func([]string) string) {
	subject := strings.TrimSpace("selvedge " + strings.Join(path, " "))
	f.add(subject, "command")
	_, usage, _ := strings.Cut(help(path), "Usage:")
	for _, section := range helpSection.FindAllStringSubmatch(usage, -1) {
		switch title, lines := section[1], section[2]; title {
		case "Examples":
		case "Aliases":
			for _, alias := range splitTopLevel(lines, ",") {
				f.add(subject, "also "+alias)
			}
		case "Flags", "Global Flags":
			f.addFlags(subject, lines)
		default:
			for _, subcommand := range helpCommand.FindAllStringSubmatch(lines, -1) {
				f.addCommand(append(path[:len(path):len(path)], subcommand[1]), help)
			}
		}
	}
}

func (f Facts) addFlags(subject, lines string) {
	for _, flag := range helpFlag.FindAllStringSubmatch(lines, -1) {
		short, name, kind, defaultValue := flag[1], flag[2], flag[3], flag[4]
		f.add(subject, strings.Join(strings.Fields(name+" "+kind+" "+defaultValue), " "))
		if short != "" {
			f.add(subject, short+" is "+name)
		}
	}
}
