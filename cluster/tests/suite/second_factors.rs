//! Second factors, invitations and the brand in the replicated state.

use cluster::{
    APPLY_VERSION, AccessOrder, AccountChange, Brand, Code, CodeAttempt, CodeError, CodePurpose,
    Command, Invitation, Outcome, PasswordHash, Reencrypted, Refused, RequiredOf, Restore, Right,
    Role, SecondFactor, Session, State, User, UserOrder,
};
use machine::WallTime;
use trunk::{Resource, Tenant};

use crate::nodes::Nodes;
use crate::support::{name, pause, virtually};
use crate::test_cluster::TestCluster;

const MADE_AT: WallTime = WallTime(7);
const RECOVERY: Code = Code::Recovery([1; 32]);
const LINK: Invitation = Invitation {
    digest: [2; 32],
    ends_at: WallTime(1_000),
};

fn password() -> PasswordHash {
    PasswordHash("a".to_owned())
}

fn create(name: &str) -> UserOrder {
    UserOrder::Create(User {
        name: name.to_owned(),
        password: password(),
        role: Role::Read,
        tenant: None,
        made_at: WallTime(0),
    })
}

fn session(at_s: i64) -> Session {
    Session {
        digest: [at_s as u8; 32],
        made_at: WallTime(at_s * 1_000),
        used_at: WallTime(at_s * 1_000),
    }
}

fn attempt(at_s: i64, code: Option<(WallTime, Code)>, purpose: CodePurpose) -> UserOrder {
    UserOrder::Attempt(CodeAttempt {
        user: "anna".to_owned(),
        password: password(),
        at: WallTime(at_s * 1_000),
        code,
        purpose,
    })
}

fn sign_in(at_s: i64, code: Code) -> UserOrder {
    let purpose = CodePurpose::SignIn(session(at_s));
    attempt(at_s, Some((MADE_AT, code)), purpose)
}

fn enrol() -> UserOrder {
    let factor = SecondFactor {
        secret: b"old".to_vec(),
        made_at: MADE_AT,
        used_steps: vec![10],
        recovery_codes: vec![[1; 32]],
        failures: 0,
        failed_at: MADE_AT,
    };
    attempt(0, None, CodePurpose::Enrol(factor, session(0)))
}

fn brand() -> Brand {
    Brand {
        name: Some("Acme".to_owned()),
        ..Brand::default()
    }
}

fn order(cluster: &mut TestCluster, node: u64, order: UserOrder) -> Result<(), Refused> {
    match cluster.propose(node, Command::User(Box::new(order))) {
        Outcome::Done => Ok(()),
        Outcome::Refused(why) => Err(why),
        other => panic!("{other:?}"),
    }
}

/// Two nodes, and the user `anna` with a second factor.
fn enrolled() -> TestCluster {
    let mut cluster = TestCluster::empty(2, &[]);
    order(&mut cluster, 1, create("anna")).unwrap();
    order(&mut cluster, 1, enrol()).unwrap();
    cluster
}

#[test]
fn of_two_nodes_that_have_verified_one_code_only_the_first_signs_in() {
    for (code, refusal) in [
        (Code::Step(11), CodeError::Used),
        (RECOVERY, CodeError::Wrong),
    ] {
        let mut cluster = enrolled();
        assert_eq!(order(&mut cluster, 1, sign_in(1, code)), Ok(()));
        assert_eq!(
            order(&mut cluster, 2, sign_in(2, code)),
            Err(refusal.into())
        );
        let has_session = |n| cluster.state.users().session(&[n; 32]).is_some();
        assert_eq!([1, 2].map(has_session), [true, false]);
    }
}

#[test]
fn wrong_codes_at_all_nodes_add_up_and_each_further_one_doubles_the_wait() {
    let mut cluster = enrolled();
    let locked = |wait_s| Err(CodeError::Locked { wait_s }.into());
    let wrong = || Err(CodeError::Wrong.into());
    for node in [1, 2, 1, 2, 1] {
        assert_eq!(order(&mut cluster, node, sign_in(0, Code::Wrong)), wrong());
    }
    for (at_s, code, expected) in [
        (1, Code::Step(11), locked(59)),
        (59, RECOVERY, locked(1)),
        (60, Code::Wrong, wrong()),
        (61, Code::Step(12), locked(119)),
        (180, RECOVERY, Ok(())),
        (181, Code::Wrong, wrong()),
        (182, Code::Step(16), Ok(())),
    ] {
        assert_eq!(order(&mut cluster, 2, sign_in(at_s, code)), expected);
    }
}

/// Two nodes, and `anna` after five wrong codes at that time.
fn locked_at(at_s: i64) -> TestCluster {
    let mut cluster = enrolled();
    for _ in 0..5 {
        order(&mut cluster, 1, sign_in(at_s, Code::Wrong)).unwrap_err();
    }
    cluster
}

#[test]
fn a_wait_that_began_under_a_later_date_keeps_its_length() {
    let mut cluster = locked_at(365 * 86_400);
    let locked = |wait_s| Err(CodeError::Locked { wait_s }.into());
    for (at_s, expected) in [(100, locked(60)), (159, locked(1)), (160, Ok(()))] {
        assert_eq!(order(&mut cluster, 1, sign_in(at_s, RECOVERY)), expected);
    }
}

#[test]
fn no_new_password_ends_the_wait() {
    let mut cluster = locked_at(0);
    for step in [
        UserOrder::SetPassword("anna".to_owned(), password(), None),
        UserOrder::Invite("anna".to_owned(), LINK),
        UserOrder::AcceptInvitation(LINK.digest, WallTime(0), password()),
    ] {
        order(&mut cluster, 1, step).unwrap();
    }
    assert_eq!(
        order(&mut cluster, 1, sign_in(1, RECOVERY)),
        Err(CodeError::Locked { wait_s: 59 }.into())
    );
}

#[test]
fn a_code_of_a_later_date_stops_no_present_one_and_none_works_twice() {
    let mut cluster = enrolled();
    let mut accepts = |step| match order(&mut cluster, 1, sign_in(1, Code::Step(step))) {
        Ok(()) => true,
        Err(why) => {
            assert_eq!(why, CodeError::Used.into());
            false
        }
    };
    assert_eq!(
        [1_000, 10, 20, 20, 18, 21].map(&mut accepts),
        [true, false, true, false, false, true]
    );
    // These are more than the cluster remembers one by one.
    assert!((30..100).all(&mut accepts));
    let mut used = [10, 20, 21, 1_000].into_iter().chain(30..100);
    assert!(!used.any(&mut accepts));
    assert!(accepts(1_001));
}

#[test]
fn a_node_that_lags_behind_admits_nobody_without_the_present_second_factor() {
    let mut cluster = enrolled();
    let by_password = |name: &str| UserOrder::SignIn(name.to_owned(), password(), session(1));
    let of_earlier_factor = Some((WallTime(6), Code::Step(11)));
    order(&mut cluster, 1, create("ben")).unwrap();
    let require = UserOrder::RequireSecondFactor(RequiredOf::Staff);
    order(&mut cluster, 1, require).unwrap();
    for (late, refusal) in [
        (by_password("anna"), CodeError::Missing.into()),
        (by_password("ben"), CodeError::Required.into()),
        (enrol(), CodeError::Missing.into()),
        (
            attempt(1, of_earlier_factor, CodePurpose::SignIn(session(1))),
            Refused::Stale,
        ),
        (
            attempt(1, Some((MADE_AT, RECOVERY)), CodePurpose::Remove),
            CodeError::Required.into(),
        ),
    ] {
        assert_eq!(order(&mut cluster, 2, late), Err(refusal));
    }
}

#[test]
fn a_tenant_resets_no_second_factor_of_a_user_with_more_rights() {
    let mut cluster = TestCluster::empty(1, &[]);
    let mut shop = Tenant {
        name: name("shop"),
        ..Tenant::default()
    };
    shop.self_service.users = 5;
    let shop = Resource::Tenant(Box::new(shop));
    cluster.propose(1, Command::PutResources(vec![shop]));
    let [anna, ben] = ["anna", "ben"].map(|who| User {
        name: who.to_owned(),
        password: password(),
        role: Role::Admin,
        tenant: Some(name("shop")),
        made_at: WallTime(0),
    });
    for user in [&anna, &ben] {
        order(&mut cluster, 1, UserOrder::Create(user.clone())).unwrap();
    }
    let reset = AccountChange::User(UserOrder::ResetSecondFactor("anna".to_owned()));
    let reset = AccessOrder::ByTenant((&ben).into(), Box::new(reset));
    for (has_right, expected) in [
        (true, Outcome::Refused(Refused::LacksRight)),
        (false, Outcome::Done),
    ] {
        let right = AccessOrder::SetRight((&anna).into(), Right::PlayRecordings, has_right);
        cluster.propose(1, Command::Access(Box::new(right)));
        let outcome = cluster.propose(1, Command::Access(Box::new(reset.clone())));
        assert_eq!(outcome, expected);
    }
}

#[test]
fn an_invitation_ends_by_its_use_its_time_or_another_password() {
    let mut cluster = enrolled();
    let invite = || UserOrder::Invite("anna".to_owned(), LINK);
    let accept = |at| UserOrder::AcceptInvitation(LINK.digest, WallTime(at), password());
    let set_password = UserOrder::SetPassword("anna".to_owned(), password(), None);
    for (step, is_done) in [
        (invite(), true),
        (accept(1_000), false),
        (accept(999), true),
        (accept(999), false),
        (invite(), true),
        (set_password, true),
        (accept(0), false),
    ] {
        let expected = is_done.then_some(()).ok_or(Refused::UnknownInvitation);
        assert_eq!(order(&mut cluster, 1, step), expected);
    }
}

#[test]
fn a_deleted_user_leaves_nothing_to_the_next_of_its_name() {
    let mut cluster = TestCluster::empty(1, &[]);
    order(&mut cluster, 1, create("anna")).unwrap();
    let before = cluster.state.digest();
    for step in [
        enrol(),
        UserOrder::Invite("anna".to_owned(), LINK),
        UserOrder::Delete("anna".to_owned()),
        create("anna"),
    ] {
        order(&mut cluster, 1, step).unwrap();
    }
    let users = cluster.state.users();
    assert_eq!(users.second_factors().get("anna"), None);
    assert_eq!(users.invited(&LINK.digest, WallTime(0)), None);
    assert_eq!(cluster.state.digest(), before);
}

#[test]
fn a_secret_is_encrypted_again_only_if_it_is_still_the_same() {
    let mut cluster = enrolled();
    for (old, new, stored) in [(b"old", b"new", b"new"), (b"old", b"bad", b"new")] {
        let secret = Reencrypted {
            user: "anna".to_owned(),
            old: old.to_vec(),
            new: new.to_vec(),
        };
        order(&mut cluster, 1, UserOrder::Reencrypt(vec![secret])).unwrap();
        let factors = cluster.state.users().second_factors();
        assert_eq!(factors.get("anna").unwrap().secret, stored);
    }
}

/// `anna` has a second factor and an invitation, `ben` has neither, and the provider has a brand.
fn with_everything(required_of: RequiredOf) -> TestCluster {
    let mut cluster = enrolled();
    for step in [
        create("ben"),
        UserOrder::Invite("anna".to_owned(), LINK),
        UserOrder::RequireSecondFactor(required_of),
    ] {
        order(&mut cluster, 1, step).unwrap();
    }
    let before = cluster.state.digest();
    let set = AccessOrder::SetBrand(brand().into());
    cluster.propose(1, Command::Access(Box::new(set)));
    assert_ne!(cluster.state.digest(), before);
    cluster
}

#[test]
fn a_snapshot_has_second_factors_invitations_and_the_brand() {
    let state = with_everything(RequiredOf::Staff).state;
    let bytes: Vec<u8> = state.clone().into_snapshot(Vec::new()).flatten().collect();
    let (_, copy) = State::from_snapshot(&bytes).unwrap();
    assert_eq!(copy.full_digest(), state.full_digest());
    assert_eq!(
        copy.users().second_factors(),
        state.users().second_factors()
    );
    assert!(copy.users().invited(&LINK.digest, WallTime(0)).is_some());
    assert_eq!(**copy.brand(), brand());
}

async fn restored(from: &State, version: u32) -> State {
    let backup = Restore::read(&from.backup().flatten().collect::<Vec<u8>>()).unwrap();
    let nodes = Nodes::found_with(92, 1, |nodes| nodes.supports = version).await;
    pause(2_000).await;
    nodes.node(1).restore(backup).await.unwrap().unwrap();
    nodes.node(1).read(State::clone)
}

#[test]
fn a_restore_keeps_second_factors_and_the_brand_but_no_invitation() {
    virtually(|| async {
        let old = with_everything(RequiredOf::Staff).state;
        let new = restored(&old, APPLY_VERSION).await;
        assert_eq!(new.users().second_factors(), old.users().second_factors());
        assert_eq!(new.users().invitation_of("anna"), None);
        assert_eq!(**new.brand(), brand());
    });
}

#[test]
fn a_cluster_at_version_17_does_not_restore_a_user_without_its_second_factor() {
    virtually(|| async {
        let new = restored(&with_everything(RequiredOf::Nobody).state, 17).await;
        let names: Vec<_> = new.users().iter().map(|user| &user.name).collect();
        assert_eq!(names, ["ben"]);
        assert_eq!(**new.brand(), Brand::default());
    });
}
