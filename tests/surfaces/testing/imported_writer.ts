/** A helper in another module, whose source a workflow's text does not show. */
export function setTotal(state: { total: number }, total: number): void {
  state.total = total;
}
