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
    static WOKEN: RefCell<Option<VecDeque<Arc<Shared>>>> = const { RefCell::new(None) };
}

/// Calls `wake`, then briefly polls on this thread the [inline tasks](InlineTask) that it woke, directly or
/// indirectly. The caller must not hold a lock that those tasks take, and must not have a low priority, which
/// would delay other threads.
pub(crate) fn run_woken(wake: impl FnOnce()) {
    let _scope = Scope { outer: WOKEN.replace(Some(VecDeque::new())) };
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
struct Scope {
    outer: Option<VecDeque<Arc<Shared>>>,
}

impl Drop for Scope {
    fn drop(&mut self) {
        WOKEN.replace(self.outer.take()).into_iter().flatten().for_each(|task| task.spawned.wake());
    }
}

/// A future that is spawned as usual, but is also polled by any thread that wakes it within [`run_woken`].
/// Like a task, it ends if a poll panics.
pub(crate) struct InlineTask(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    /// Wakes the runtime task that owns the future.
    spawned: AtomicWaker,
    /// The runtime for the timers and tasks that the future starts.
    runtime: Handle,
}

enum State {
    Idle(BoxedFuture),
    /// A thread has taken the future and is polling it.
    Polled {
        is_woken: bool,
    },
    Ended,
}

impl InlineTask {
    /// Wraps a future that will be spawned on `runtime`.
    pub(crate) fn new(runtime: Handle, future: impl Future<Output = ()> + Send + 'static) -> Self {
        let state = Mutex::new(State::Idle(Box::pin(future)));
        Self(Arc::new(Shared { state, spawned: AtomicWaker::new(), runtime }))
    }
}

impl Future for InlineTask {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.spawned.register(context.waker());
        if self.0.poll() { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Drop for InlineTask {
    fn drop(&mut self) {
        // Break the reference cycle: the future holds its own waker, and would otherwise leak.
        let state = mem::replace(&mut *self.0.state(), State::Ended);
        drop(state);
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        // Poisoning is harmless, because the future is neither polled nor dropped under the lock.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Polls the future, or requests another poll if a thread is already polling it. Returns whether the
    /// future has finished.
    fn poll(self: &Arc<Self>) -> bool {
        let mut state = self.state();
        let mut future = match mem::replace(&mut *state, State::Polled { is_woken: false }) {
            State::Idle(future) => future,
            State::Polled { .. } => {
                *state = State::Polled { is_woken: true };
                return false;
            }
            State::Ended => {
                *state = State::Ended;
                return true;
            }
        };
        drop(state);
        let waker = Waker::from(self.clone());
        let polled =
            catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(&mut Context::from_waker(&waker))));
        let mut state = self.state();
        if let (Ok(Poll::Pending), &State::Polled { is_woken }) = (&polled, &*state) {
            *state = State::Idle(future);
            drop(state);
            if is_woken {
                waker.wake();
            }
            return false;
        }
        *state = State::Ended;
        drop(state);
        // A panic in the future's destructor must not reach the caller either.
        let _ = catch_unwind(AssertUnwindSafe(|| drop(future)));
        self.spawned.wake();
        true
    }
}

impl Wake for Shared {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let gather = |woken: &mut VecDeque<Arc<Self>>| {
            if !woken.iter().any(|known| Arc::ptr_eq(known, self)) {
                woken.push_back(self.clone());
            }
        };
        // The thread-local is unavailable while the thread exits.
        let gathered = WOKEN.try_with(|woken| woken.borrow_mut().as_mut().map(gather));
        if !matches!(gathered, Ok(Some(()))) {
            self.spawned.wake();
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
    const PATIENCE: Duration = Duration::from_secs(60);

    /// Spawns an inline task and polls it once, on a runtime that runs only while the test blocks on it.
    fn spawned(future: impl Future<Output = ()> + Send + 'static) -> (Runtime, JoinHandle<()>) {
        let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
        let task = runtime.spawn(InlineTask::new(runtime.handle().clone(), future));
        runtime.block_on(yield_now());
        (runtime, task)
    }

    fn end(runtime: &Runtime, task: JoinHandle<()>) {
        runtime.block_on(async { timeout(PATIENCE, task).await }).expect("the task finishes").expect("the task does not fail");
    }

    #[test]
    fn a_task_is_polled_by_who_wakes_it_only_if_that_asks_for_it() {
        let ((ask, mut questions), (tell, told)) = (unbounded_channel(), mpsc::channel());
        let (runtime, task) = spawned(async move {
            while let Some(number) = questions.recv().await {
                tell.send(number).expect("the receiver is open");
            }
        });
        run_woken(|| ask.send(1).expect("the task is running"));
        assert_eq!(told.try_recv(), Ok(1));
        ask.send(2).expect("the task is running");
        assert!(told.try_recv().is_err());
        drop(ask);
        end(&runtime, task);
        assert_eq!(told.try_recv(), Ok(2));
    }

    #[test]
    fn a_task_that_is_polled_elsewhere_has_the_timers_of_its_runtime() {
        let ((begin, begun), (tell, told)) = (oneshot::channel(), mpsc::channel());
        let (runtime, task) = spawned(async move {
            begun.await.expect("the start signal arrives");
            sleep(Duration::from_millis(1)).await;
            tell.send(()).expect("the receiver is open");
        });
        run_woken(|| begin.send(()).expect("the task is running"));
        end(&runtime, task);
        assert_eq!(told.try_recv(), Ok(()));
    }

    #[test]
    fn a_task_that_always_finds_more_to_do_is_left_to_the_runtime() {
        const PIECES: usize = 10_000;
        let ((ask, mut questions), done) = (unbounded_channel(), Arc::<AtomicUsize>::default());
        let counted = done.clone();
        let (runtime, task) = spawned(async move {
            while questions.recv().await.is_some() {
                counted.fetch_add(1, Ordering::Relaxed);
            }
        });
        run_woken(move || (0..PIECES).for_each(|_| ask.send(()).expect("the task is running")));
        assert!((1..PIECES / 10).contains(&done.load(Ordering::Relaxed)), "{done:?}");
        end(&runtime, task);
        assert_eq!(done.load(Ordering::Relaxed), PIECES);
    }

    #[test]
    fn a_task_that_is_woken_while_another_thread_polls_it_is_polled_again() {
        let ((tell, wakers), (go_on, may_go_on)) = (mpsc::channel(), mpsc::channel());
        let mut polls = 0;
        let (runtime, task) = spawned(poll_fn(move |context| {
            polls += 1;
            tell.send(context.waker().clone()).expect("the receiver is open");
            if polls == 2 {
                may_go_on.recv().expect("the resume signal arrives");
            }
            if polls < 3 { Poll::Pending } else { Poll::Ready(()) }
        }));
        let first = wakers.recv().expect("the task was polled");
        let other = thread::spawn(move || run_woken(|| first.wake()));
        let second = wakers.recv().expect("the task is being polled");
        run_woken(|| second.wake());
        go_on.send(()).expect("the task is waiting");
        other.join().expect("the thread does not panic");
        end(&runtime, task);
    }

    #[test]
    fn a_panic_ends_the_task_and_not_the_thread_that_woke_it() {
        let (begin, begun) = oneshot::channel();
        let (runtime, task) = spawned(async move { assert_eq!(begun.await, Ok(0), "intentional panic") });
        run_woken(|| begin.send(1).expect("the task is running"));
        end(&runtime, task);
    }

    #[test]
    fn a_task_ends_with_its_runtime_though_its_waker_lives() {
        let ((_ask, question), held) = (oneshot::channel::<()>(), Arc::new(()));
        let moved = held.clone();
        let (runtime, _) = spawned(async move {
            let _held = (moved, question.await);
            pending::<()>().await;
        });
        drop(runtime);
        assert_eq!(Arc::strong_count(&held), 1);
    }
}
