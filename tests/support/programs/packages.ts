/**
 * The packages with the programs that tests and benchmarks run.
 *
 * @module
 */
import { realpathSync } from "node:fs";

export interface Package {
  /** The need that a test file must declare to use it. See `tests/support/runner/needs.ts`. */
  readonly need: string;
  /** The programs by their names, each with the pattern of its path on Debian. */
  readonly programs: Readonly<Record<string, string>>;
  /** Other names that its only program may have on `PATH`. */
  readonly aliases?: readonly string[];
  /** True if a program that the machine has already can be used. */
  readonly accepts?: (path: string) => boolean;
  readonly apt: readonly string[];
  /** A Debian release to use instead of the machine's. The package's dependencies are then left out. */
  readonly release?: string;
  /** The pattern of the dynamic loader, for a program that brings a newer C library. */
  readonly loader?: string;
  /** Variables that tell a program where it was unpacked, each with a path in the package. */
  readonly folders?: Readonly<Record<string, string>>;
  /** Its name on conda-forge, perhaps with a version. */
  readonly conda?: string;
  /** A folder of that package whose programs are preferred to those in `bin`. */
  readonly condaBin?: string;
}

const LOADER = "usr/lib/*-linux-gnu/ld-linux*";

function hasVersion(pattern: RegExp): (path: string) => boolean {
  return (path) => pattern.test(Bun.spawnSync([path, "--version"]).stdout.toString());
}

function nats(version: string, release: string, accepted: RegExp): Package {
  return {
    need: "nats",
    programs: { [`nats-server-${version}`]: "usr/sbin/nats-server" },
    aliases: ["nats-server"],
    accepts: hasVersion(accepted),
    apt: ["nats-server"],
    release,
    conda: `nats-server=${version}`,
  };
}

export const PACKAGES: Readonly<Record<string, Package>> = {
  "redis-server": {
    need: "redis",
    programs: { "redis-server": "usr/bin/redis-server" },
    // The server is a link to a file of the tools.
    apt: ["redis-server", "redis-tools"],
    conda: "redis-server",
  },
  "valkey-server": {
    need: "redis",
    programs: { "valkey-server": "usr/bin/valkey-server" },
    apt: [
      ...["valkey-server", "valkey-tools", "libc6", "libatomic1", "libcap2", "libgcc-s1", "libjemalloc2"],
      ...["liblzf1", "libssl3t64", "libstdc++6", "libsystemd0", "libzstd1", "zlib1g"],
    ],
    release: "trixie",
    loader: LOADER,
    conda: "valkey-server",
  },
  postgresql: {
    need: "postgres",
    programs: { postgres: "usr/lib/postgresql/*/bin/postgres", initdb: "usr/lib/postgresql/*/bin/initdb" },
    apt: ["postgresql"],
    conda: "postgresql",
  },
  // Older versions cannot keep named statements.
  "pgbouncer-1.24": {
    need: "pgbouncer",
    programs: { pgbouncer: "usr/sbin/pgbouncer" },
    accepts: hasVersion(/PgBouncer 1\.(?:2[1-9]|[3-9]\d)/),
    apt: ["pgbouncer", "libc6", "libcares2", "libevent-2.1-7t64"],
    release: "trixie",
    loader: LOADER,
  },
  // Only for the test that Eddy refuses it.
  "nats-server-2.9": nats("2.9", "bookworm", /\bv?2\.9\./),
  // The oldest version that Eddy supports.
  "nats-server-2.10": nats("2.10", "trixie", /\bv?2\.10\.2[7-9]\b/),
  // The version that Debian unstable has on the day of installation, with the C library that it needs.
  "nats-server-newest": {
    ...nats("newest", "sid", /\bv?(?:2\.(?:1[5-9]|[2-9]\d)|[3-9]\.\d+)\./),
    apt: ["nats-server", "libc6"],
    loader: LOADER,
    conda: "nats-server",
  },
  "rabbitmq-server": {
    need: "rabbitmq",
    programs: {
      "rabbitmq-server": "usr/lib/rabbitmq/bin/rabbitmq-server",
      rabbitmqctl: "usr/lib/rabbitmq/bin/rabbitmqctl",
      // Debian's `erl` is a script with a fixed path, around this program.
      erl: "usr/lib/erlang/erts-*/bin/erlexec",
      epmd: "usr/lib/erlang/erts-*/bin/epmd",
    },
    // The wrappers of packagers switch the user, or keep a shell in between that a kill would end alone.
    accepts: (path) => !/^\/usr\/sbin\/|-wrapper$/.test(realpathSync(path)),
    apt: ["rabbitmq-server"],
    folders: { ROOTDIR: "usr/lib/erlang", BINDIR: "usr/lib/erlang/erts-*/bin" },
    conda: "rabbitmq-server",
    condaBin: "lib/rabbitmq/sbin",
  },
  prometheus: {
    need: "prometheus",
    programs: { prometheus: "usr/bin/prometheus", promtool: "usr/bin/promtool" },
    apt: ["prometheus", "promtool"],
    release: "trixie",
    conda: "prometheus",
  },
  nginx: {
    need: "nginx",
    programs: { nginx: "usr/sbin/nginx" },
    apt: ["nginx"],
    conda: "nginx",
  },
  // The whole browser builds a window with its toolbars for each test, even without a screen.
  "chromium-headless-shell": {
    need: "browser",
    programs: { "chromium-headless-shell": "usr/lib/chromium/chromium-headless-shell" },
    aliases: ["chrome-headless-shell", "chromium", "chromium-browser", "google-chrome"],
    apt: ["chromium-headless-shell", "fontconfig-config", "fonts-dejavu-core"],
    folders: { FONTCONFIG_PATH: "etc/fonts", XDG_DATA_HOME: "usr/share" },
  },
};
