//! Accounts that transfer money to other ranges and groups with messages.

use quorate_guest::{
    Answer, Context, Host, KeySpace, Message, MessageOutcome, Rejection, Release, Reply, SnapshotReader,
    Store, StoreAnswers, StoreMachine, StoreResharding, StoreView,
};
use std::io;

const ACCOUNTS: KeySpace = KeySpace::flat(b"a");
const NAME_BYTES_MAX: usize = 256;
const USAGE: &str =
    "expected `open ACCOUNT AMOUNT`, `credit ACCOUNT AMOUNT` or `transfer FROM GROUP TO AMOUNT`";

#[derive(Default)]
struct Bank;

impl StoreMachine for Bank {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let words: Vec<_> = str::from_utf8(command).map_err(|_| USAGE)?.split_whitespace().collect();
        let [verb, name, ref receiver @ .., amount] = words[..] else { return Err(USAGE.into()) };
        let amount: u64 = amount.parse().map_err(|_| "the amount must be an unsigned 64-bit integer")?;
        let key = store_key(context, name.as_bytes())?;
        let account = match (verb, receiver) {
            ("open", []) if store.get(&key).is_some() => return Err("the account already exists".into()),
            ("open", []) => Account { balance: amount, pending: 0, unresolved: 0 },
            ("credit", []) => Account::load(store, &key)?.credit(amount)?,
            ("transfer", &[group, to]) => {
                let account = Account::load(store, &key)?.reserve(amount)?;
                let message = Message {
                    origin: name.into(),
                    to: group.into(),
                    key: to.into(),
                    command: format!("credit {to} {amount}").into(),
                    // The tag returns with the outcome, so the transfer needs no record in the store.
                    tag: amount.to_be_bytes().into(),
                };
                message.validate()?;
                context.send(&message);
                account
            }
            _ => return Err(USAGE.into()),
        };
        account.save(store, &key);
        Ok(account.balance.to_string().into())
    }

    fn query(&self, host: &Host, store: &StoreView, name: &[u8]) -> Result<Reply, Rejection> {
        let Account { balance, pending, unresolved } = Account::load(store, &store_key(host, name)?)?;
        Ok(format!("{balance} {pending} {unresolved}").into())
    }
}

impl StoreAnswers for Bank {
    fn answered(&self, context: &Context, store: &mut Store, answer: &Answer) -> Result<(), Rejection> {
        let amount = u64::from_be_bytes(answer.tag[..].try_into().map_err(|_| "the tag is not an amount")?);
        let key = store_key(context, &answer.origin)?;
        let mut account = Account::load(store, &key)?;
        account.pending -= amount;
        match answer.outcome {
            MessageOutcome::Reply(_) | MessageOutcome::LongReply => {}
            MessageOutcome::Rejection(_) | MessageOutcome::Trapped | MessageOutcome::Refused => {
                account.balance += amount;
            }
            // The receiver may have been credited, so a refund could create money.
            MessageOutcome::Unknown => account.unresolved += amount,
        }
        account.save(store, &key);
        Ok(())
    }
}

// The host moves pending messages together with their origin's account.
impl StoreResharding for Bank {
    fn release(&self, _: &Context, store: &mut Store, release: &mut Release) -> io::Result<Vec<u8>> {
        store.release_pairs(&[ACCOUNTS], release, |_, _| {})
    }

    fn adopt(&self, _: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
        store.adopt_pairs(slice, |_, _| {})
    }
}

quorate_guest::export_store_machine!(Bank, answers, resharding);

/// Returns the store key of an account that this range owns.
fn store_key(host: &Host, name: &[u8]) -> Result<Vec<u8>, Rejection> {
    if name.len() > NAME_BYTES_MAX {
        return Err(format!("an account's name is limited to {NAME_BYTES_MAX} bytes").into());
    }
    let position = host.position_of(name);
    if !host.bounds().contains(&position) {
        return Err("another range owns the account; use its name as the routing key".into());
    }
    Ok(ACCOUNTS.key(&position))
}

/// The sum of the three amounts fits in a `u64`, so that handling an answer cannot overflow.
struct Account {
    balance: u64,
    /// The total of the transfers that have no outcome yet.
    pending: u64,
    /// The total of the transfers whose outcome is unknown.
    unresolved: u64,
}

impl Account {
    fn load(store: &StoreView, key: &[u8]) -> Result<Self, Rejection> {
        let value = store.get(key).ok_or("unknown account")?;
        let fields: [[u8; 8]; 3] = value.as_chunks().0.try_into().map_err(|_| "the account is corrupt")?;
        let [balance, pending, unresolved] = fields.map(u64::from_be_bytes);
        Ok(Self { balance, pending, unresolved })
    }

    fn save(&self, store: &mut Store, key: &[u8]) {
        store.put(key, [self.balance, self.pending, self.unresolved].map(u64::to_be_bytes).as_flattened());
    }

    fn credit(self, amount: u64) -> Result<Self, Rejection> {
        let total = self.balance + self.pending + self.unresolved;
        total.checked_add(amount).ok_or("the balance would overflow")?;
        Ok(Self { balance: self.balance + amount, ..self })
    }

    fn reserve(self, amount: u64) -> Result<Self, Rejection> {
        let balance = self.balance.checked_sub(amount).ok_or("insufficient funds")?;
        Ok(Self { balance, pending: self.pending + amount, ..self })
    }
}

#[cfg(test)]
mod tests;
