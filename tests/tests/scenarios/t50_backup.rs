//! A single node loses its disk, and with it the key of its passwords.

use std::fs;

use tests::node::Node;

#[test]
fn t50_a_backup_is_restored_without_its_key_and_names_the_passwords_to_set_again() {
    let mut node = Node::with_resources(|node| {
        let carrier = node.loopback().address(3);
        format!(
            "[[tenant]]\nname = \"bakery\"\n\n[[gateway]]\nname = \"carrier\"\ntargets = [\"sip:{carrier}\"]\n\
             account = [{{ username = \"line-7\", password = \"canary\" }}]\n"
        )
    });
    let backup = node.banyan(["backup", "backup"]);
    assert!(
        String::from_utf8_lossy(&backup.stderr).contains("secret.key"),
        "{backup:?}"
    );
    let key = fs::read(node.data_dir().join("secret.key")).expect("the key is where the note says");
    for has_key in [false, true] {
        node.kill();
        fs::remove_dir_all(node.data_dir()).expect("the disk is lost");
        if has_key {
            fs::create_dir(node.data_dir()).expect("a new directory");
            fs::write(node.data_dir().join("secret.key"), &key).expect("the key is put back");
        }
        node.start();
        let restore = node.banyan(["restore", "backup"]);
        let warns =
            String::from_utf8_lossy(&restore.stderr).contains("gateway carrier: its password");
        assert!(restore.status.success() && warns != has_key, "{restore:?}");
        assert_eq!(
            (
                node.get("tenants", &[]).len(),
                node.get("gateways", &[]).len()
            ),
            (1, 1)
        );
    }
}
