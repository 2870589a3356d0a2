/**
 * The limits of single keys. Each is a value in the state. Only a queue whose ledger says so reads them.
 *
 * @module
 */
import { type KeyLimit, type KeyRules, type LimitedKey, MAX_LIMITED_KEYS } from "../../../src/broker.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { KEY_LIMIT, type Ledger } from "../limits/ledger.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { toToken } from "../streams/names.ts";

const ALL = `${KEY_LIMIT}.*`;

/** Returns the queue's rules for keys, with this key's own limit in their place. */
export async function readKeyRules(
  { store }: NatsQueueState,
  api: JetStreamApi,
  key: string,
  { perKey, hasKeyLimits }: Ledger = {},
): Promise<KeyRules> {
  const own = hasKeyLimits ? await store.read<LimitedKey>(api, entryKeyOf(key)) : undefined;
  return { ...perKey, ...own?.value };
}

/** Returns false if too many other keys have a limit. */
export async function writeKeyLimit(
  { store, names, throttle }: NatsQueueState,
  api: JetStreamApi,
  key: string,
  limit: KeyLimit | undefined,
): Promise<boolean> {
  const [before] = await Promise.all([store.read(api, entryKeyOf(key)), throttle.ledger.read(api)]);
  if (limit === undefined) {
    if (before !== undefined) await store.remove(api, before);
    return true;
  }
  await throttle.ledger.update(api, (ledger) =>
    ledger?.hasKeyLimits ? undefined : { ...ledger, hasKeyLimits: true },
  );
  if (!before && (await api.countSubjects(names.state, store.subjectOf(ALL))) >= MAX_LIMITED_KEYS)
    return false;
  await store.put(api, entryKeyOf(key), { key, ...limit });
  return true;
}

export async function listKeyLimits({ store }: NatsQueueState, api: JetStreamApi): Promise<LimitedKey[]> {
  const entries = (await store.has(api, ALL)) ? await store.readAll<LimitedKey>(api, ALL) : [];
  return entries.map(({ value }) => value);
}

function entryKeyOf(key: string): string {
  return `${KEY_LIMIT}.${toToken(key)}`;
}
