//! Provides tasks that the waking thread can poll itself, which avoids a thread switch.
//!
//! Sending one small message over HTTP/2 involves two tasks. Waking them from outside the runtime wakes one
//! of its worker threads, which wakes another to search for more work. That takes longer than sending the
//! message.

use futures::task::AtomicWaker;
use std::{
    cell::RefCell,
    collections::VecDeque,
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll, Wake, Waker},
};
use tokio::runtime::Handle;

/// The largest message for which [`run_woken`] pays off. Encoding and copying a larger one takes longer than
/// waking another thread.
pub(crate) const INLINE_BYTES_MAX: usize = 16 << 10;

/// The number of polls after which [`run_woken`] leaves the remaining work to the runtime. It allows two
/// polls each for a stream and its connection.
const POLLS_MAX: usize = 4;

type BoxedFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

thread_local! {
    /// The tasks that this thread has woken. `Some` only during [`run_woken`].
    static WOKEN: RefCell<Option<VecDeque<Arc<TaskCell>>>> = const { RefCell::new(None) };
}

/// Calls `wake`, then briefly polls on this thread the [inline tasks](InlineTask) that it woke, directly or
/// indirectly. The caller must not hold a lock that those tasks take. It must not be a low-priority thread
/// either, because that would delay other threads.
pub(crate) fn run_woken(wake: impl FnOnce()) {
    let _scope = InlineScope { outer: WOKEN.replace(Some(VecDeque::new())) };
    wake();
    for _ in 0..POLLS_MAX {
        let Some(task) = WOKEN.with_borrow_mut(|woken| woken.as_mut()?.pop_front()) else { break };
        if Handle::try_current().is_ok() {
            let _runtime = task.runtime.enter();
            task.poll();
        } else {
            // This does not block. `block_on` gives the task tokio's cooperative budget, which ends a poll
            // that keeps finding more input.
            task.runtime.block_on(async { task.poll() });
        }
    }
}

/// Passes the tasks that [`run_woken`] has not polled to the runtime, even after a panic.
struct InlineScope {
    outer: Option<VecDeque<Arc<TaskCell>>>,
}

impl Drop for InlineScope {
    fn drop(&mut self) {
        WOKEN.replace(self.outer.take()).into_iter().flatten().for_each(|task| task.runtime_waker.wake());
    }
}

/// A future that is spawned as usual, but is also polled by any thread that wakes it within [`run_woken`].
/// Like a task, it ends if a poll panics.
pub(crate) struct InlineTask(Arc<TaskCell>);

struct TaskCell {
    state: Mutex<State>,
    /// Wakes the runtime task that owns the future.
    runtime_waker: AtomicWaker,
    /// The runtime for the timers and tasks that the future starts.
    runtime: Handle,
}

enum State {
    Idle(BoxedFuture),
    /// A thread has taken the future and is polling it.
    Polling {
        is_woken: bool,
    },
    Finished,
}

impl InlineTask {
    /// Wraps a future that will be spawned on `runtime`.
    pub(crate) fn new(runtime: Handle, future: impl Future<Output = ()> + Send + 'static) -> Self {
        let state = Mutex::new(State::Idle(Box::pin(future)));
        Self(Arc::new(TaskCell { state, runtime_waker: AtomicWaker::new(), runtime }))
    }
}

impl Future for InlineTask {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.runtime_waker.register(context.waker());
        if self.0.poll() { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Drop for InlineTask {
    fn drop(&mut self) {
        // Break the reference cycle: the future holds its own waker, and would otherwise leak.
        let state = mem::replace(&mut *self.0.state(), State::Finished);
        drop(state);
    }
}

impl TaskCell {
    fn state(&self) -> MutexGuard<'_, State> {
        // Poisoning is harmless, because the future is neither polled nor dropped under the lock.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Polls the future, or requests another poll if a thread is already polling it. Returns whether the
    /// future has finished.
    fn poll(self: &Arc<Self>) -> bool {
        let mut state = self.state();
        let mut future = match mem::replace(&mut *state, State::Polling { is_woken: false }) {
            State::Idle(future) => future,
            State::Polling { .. } => {
                *state = State::Polling { is_woken: true };
                return false;
            }
            State::Finished => {
                *state = State::Finished;
                return true;
            }
        };
        drop(state);
        let waker = Waker::from(self.clone());
        let polled =
            catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(&mut Context::from_waker(&waker))));
        let mut state = self.state();
        if let (Ok(Poll::Pending), &State::Polling { is_woken }) = (&polled, &*state) {
            *state = State::Idle(future);
            drop(state);
            if is_woken {
                waker.wake();
            }
            return false;
        }
        *state = State::Finished;
        drop(state);
        // A panic in the future's destructor must not reach the caller either.
        let _ = catch_unwind(AssertUnwindSafe(|| drop(future)));
        self.runtime_waker.wake();
        true
    }
}

impl Wake for TaskCell {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let enqueue = |woken: &mut VecDeque<Arc<Self>>| {
            if !woken.iter().any(|queued| Arc::ptr_eq(queued, self)) {
                woken.push_back(self.clone());
            }
        };
        // The thread-local is unavailable while the thread exits.
        let enqueued = WOKEN.try_with(|woken| woken.borrow_mut().as_mut().map(enqueue));
        if !matches!(enqueued, Ok(Some(()))) {
            self.runtime_waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        future::{pending, poll_fn},
        sync::{
            atomic::{AtomicUsize, Ordering},
            mpsc,
        },
        thread,
        time::Duration,
    };
    use tokio::{
        runtime::{Builder, Runtime},
        sync::{mpsc::unbounded_channel, oneshot},
        task::{JoinHandle, yield_now},
        time::{sleep, timeout},
    };

    /// The timeout for a task that is never woken.
    const TIMEOUT: Duration = Duration::from_secs(60);

    /// Spawns an inline task and polls it once, on a runtime that runs only while the test blocks on it.
    fn spawn_inline(future: impl Future<Output = ()> + Send + 'static) -> (Runtime, JoinHandle<()>) {
        let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
        let task = runtime.spawn(InlineTask::new(runtime.handle().clone(), future));
        runtime.block_on(yield_now());
        (runtime, task)
    }

    fn join(runtime: &Runtime, task: JoinHandle<()>) {
        runtime
            .block_on(async { timeout(TIMEOUT, task).await })
            .expect("the task finishes")
            .expect("the task does not fail");
    }

    #[test]
    fn waking_thread_polls_the_task_only_inside_the_run_woken_function() {
        let ((input_tx, mut input_rx), (output_tx, output_rx)) = (unbounded_channel(), mpsc::channel());
        let (runtime, task) = spawn_inline(async move {
            while let Some(number) = input_rx.recv().await {
                output_tx.send(number).expect("the receiver is open");
            }
        });
        run_woken(|| input_tx.send(1).expect("the task is running"));
        assert_eq!(output_rx.try_recv(), Ok(1));
        input_tx.send(2).expect("the task is running");
        assert!(output_rx.try_recv().is_err());
        drop(input_tx);
        join(&runtime, task);
        assert_eq!(output_rx.try_recv(), Ok(2));
    }

    #[test]
    fn inline_poll_can_use_the_runtime_timers() {
        let ((start_tx, start_rx), (output_tx, output_rx)) = (oneshot::channel(), mpsc::channel());
        let (runtime, task) = spawn_inline(async move {
            start_rx.await.expect("the start signal arrives");
            sleep(Duration::from_millis(1)).await;
            output_tx.send(()).expect("the receiver is open");
        });
        run_woken(|| start_tx.send(()).expect("the task is running"));
        join(&runtime, task);
        assert_eq!(output_rx.try_recv(), Ok(()));
    }

    #[test]
    fn busy_task_is_passed_back_to_the_runtime() {
        const MESSAGES: usize = 10_000;
        let ((input_tx, mut input_rx), done) = (unbounded_channel(), Arc::<AtomicUsize>::default());
        let counter = done.clone();
        let (runtime, task) = spawn_inline(async move {
            while input_rx.recv().await.is_some() {
                counter.fetch_add(1, Ordering::Relaxed);
            }
        });
        run_woken(move || (0..MESSAGES).for_each(|_| input_tx.send(()).expect("the task is running")));
        assert!((1..MESSAGES / 10).contains(&done.load(Ordering::Relaxed)), "{done:?}");
        join(&runtime, task);
        assert_eq!(done.load(Ordering::Relaxed), MESSAGES);
    }

    #[test]
    fn wake_during_a_poll_causes_another_poll() {
        let ((output_tx, wakers), (resume_tx, resume_rx)) = (mpsc::channel(), mpsc::channel());
        let mut polls = 0;
        let (runtime, task) = spawn_inline(poll_fn(move |context| {
            polls += 1;
            output_tx.send(context.waker().clone()).expect("the receiver is open");
            if polls == 2 {
                resume_rx.recv().expect("the resume signal arrives");
            }
            if polls < 3 { Poll::Pending } else { Poll::Ready(()) }
        }));
        let first = wakers.recv().expect("the task was polled");
        let other = thread::spawn(move || run_woken(|| first.wake()));
        let second = wakers.recv().expect("the task is being polled");
        run_woken(|| second.wake());
        resume_tx.send(()).expect("the task is waiting");
        other.join().expect("the thread does not panic");
        join(&runtime, task);
    }

    #[test]
    fn panic_ends_the_task_but_not_the_waking_thread() {
        let (start_tx, start_rx) = oneshot::channel();
        let (runtime, task) =
            spawn_inline(async move { assert_eq!(start_rx.await, Ok(0), "intentional panic") });
        run_woken(|| start_tx.send(1).expect("the task is running"));
        join(&runtime, task);
    }

    #[test]
    fn task_is_dropped_with_its_runtime_despite_a_live_waker() {
        let ((_input_tx, input_rx), held) = (oneshot::channel::<()>(), Arc::new(()));
        let moved = held.clone();
        let (runtime, _) = spawn_inline(async move {
            let _held = (moved, input_rx.await);
            pending::<()>().await;
        });
        drop(runtime);
        assert_eq!(Arc::strong_count(&held), 1);
    }
}
