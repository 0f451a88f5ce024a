/** Typed clients for the included {@code kv} and {@code lock} plugins, in sharded and unsharded groups. */
package io.quorate.client.kv;
