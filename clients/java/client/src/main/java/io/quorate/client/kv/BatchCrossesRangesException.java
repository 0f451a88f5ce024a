package io.quorate.client.kv;

import io.quorate.client.RejectionException;

/** The keys of an atomic batch belong to different ranges. The state is unchanged. */
public final class BatchCrossesRangesException extends RejectionException {
    private static final long serialVersionUID = 1;

    BatchCrossesRangesException(RejectionException rejection) {
        super(rejection);
    }
}
