# Builds or installs the programs that the comparisons need; sourced, not run.
peers=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
tools=${peers%/bench/peers}/bin/bench

# build_driver FOLDER: builds a load generator below bench/peers into $tools, unless BENCH_BUILT says that it is there.
# Those with dependencies are modules of their own, below testdata so that the tools of the main module skip them.
build_driver() {
	[ -n "${BENCH_BUILT:-}" ] || (cd "$peers/$1" && "${GO:-go}" build -trimpath -buildvcs=false -o "$tools/${1##*/}" .)
}

# conda_package NAME=VERSION [FLAG...]: installs a package of conda-forge once, and prints its folder.
conda_package() {
	local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/selvedge/${1/=/-}
	if ! compgen -G "$prefix/conda-meta/${1/=/-}-*.json" >/dev/null; then
		command -v micromamba >/dev/null || { echo "install micromamba, which fetches $1" >&2; return 1; }
		micromamba create -y -q -p "$prefix" --override-channels -c conda-forge "$@" >&2 || return 1
	fi
	echo "$prefix"
}

# conda_postgres prints the folder of PostgreSQL 18. It refuses to run as root, and other users cannot read root's cache.
conda_postgres() (
	[ "$(id -u)" != 0 ] || XDG_CACHE_HOME=/var/cache
	conda_package postgresql=18.6
)

find_mongodb() { MONGOD=${MONGOD:-$(conda_package mongodb=8.3.7)/bin/mongod}; }

find_flink() { FLINK_LIB=${FLINK_LIB:-$(conda_package apache-flink-libraries=2.2.0 --no-deps)/pyflink/lib}; }
