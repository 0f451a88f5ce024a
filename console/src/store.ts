import { useLayoutEffect, useState } from "preact/hooks";

/** A value that components share. */
export class Store<T> {
  private readonly listeners = new Set<(value: T) => void>();

  constructor(private value: T) {}

  get(): T {
    return this.value;
  }

  set(value: T): void {
    this.value = value;
    for (const listener of this.listeners) listener(value);
  }

  /** A hook that returns the value, and renders the component again when it changes. */
  use(): T {
    const [, render] = useState(this.value);
    useLayoutEffect(() => {
      this.listeners.add(render);
      return () => this.listeners.delete(render);
    }, []);
    return this.value;
  }
}
