/**
 * The key of a private option of the brokers for Workers. Its value replaces the broker's network, timers and
 * randomness, which a Worker may not use while it starts. See `runtimes/app/cloudflare/rehearsal`.
 *
 * @module
 */

export const STAND_INS: unique symbol = Symbol("eddy.standIns");

export interface WithStandIns<StandIns> {
  readonly [STAND_INS]?: StandIns;
}
