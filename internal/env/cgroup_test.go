package env

import (
	"testing"
	"testing/fstest"
)

func TestCgroupMemory(t *testing.T) {
	t.Parallel()
	const (
		other = "20 1 8:1 / / rw - ext4 /dev/sda1 rw\n"
		v2    = other + "30 20 0:26 / /sys/fs/cgroup rw shared:9 - cgroup2 cgroup2 rw,nsdelegate\n"
	)
	v1 := func(mounted string) string {
		return other + "31 20 0:27 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n32 20 0:28 " + mounted + " /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n"
	}
	for _, c := range []struct {
		name, mounts, groups string
		files                map[string]string // below /sys/fs/cgroup
		want                 int64
	}{
		{"another system", "", "", nil, 0},
		{"v2, container", v2, "0::/", map[string]string{"memory.max": "512"}, 512},
		{"v2, no limit", v2, "0::/", map[string]string{"memory.max": "max"}, 0},
		{"v2, service", v2, "0::/system.slice/a.service", map[string]string{"system.slice/a.service/memory.max": "512", "system.slice/b.service/memory.max": "1"}, 512},
		{"v2, lower limit of the pod", v2, "0::/pod/c", map[string]string{"pod/c/memory.max": "900", "pod/memory.max": "700"}, 700},
		{"v2, outside the namespace", v2, "0::/../a", map[string]string{"memory.max": "512"}, 512},
		{"v1, container", v1("/docker/c"), "5:cpu,cpuacct:/x\n4:memory:/docker/c\n0::/", map[string]string{"memory/memory.limit_in_bytes": "512"}, 512},
		{"v1, group in a container", v1("/docker/c"), "4:memory:/docker/c/d", map[string]string{"memory/d/memory.limit_in_bytes": "256", "memory/memory.limit_in_bytes": "512"}, 256},
		{"v1, host", v1("/"), "4:memory:/a", map[string]string{"memory/a/memory.limit_in_bytes": "512", "memory/memory.limit_in_bytes": "9223372036854771712"}, 512},
		{"v1, no limit", v1("/"), "4:memory:/", map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712"}, 0},
	} {
		root := fstest.MapFS{"proc/self/mountinfo": {Data: []byte(c.mounts)}, "proc/self/cgroup": {Data: []byte(c.groups + "\n")}}
		for name, text := range c.files {
			root["sys/fs/cgroup/"+name] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if got := cgroupMemory(root); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}
