package io.quorate.client;

/**
 * A whole result of a {@link LiveQuery}. It supersedes all earlier answers.
 *
 * @param <T> the type of the plugin's reply
 * @param value the plugin's reply; null if there is an error
 * @param error a {@link RejectionException} or {@link TrapException}; null if the plugin replied
 * @param index the applied index of the state that the query read
 */
public record Answer<T>(T value, RuntimeException error, long index) {}
