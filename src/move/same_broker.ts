/** Both sides of a move are one broker, perhaps under two addresses. */
export class SameBrokerError extends Error {
  override name = "SameBrokerError";
  override message = "Both sides of the move are the same broker";
}
